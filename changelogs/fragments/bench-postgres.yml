---
trivial:
  - "``make bench-postgres`` measures PostgreSQL with a standby beside Patroni and pgBackRest; docs/postgresql.md has the figures."
