---
security_fixes:
  - deployments - an empty ``allow``, ``basic_auth``, ``tls``, ``backup``, ``standby`` or other protecting key is refused, and so are
    keys without a value and keys of ``x-flotilla`` that docker compose drops. They switched the protection off in silence.
