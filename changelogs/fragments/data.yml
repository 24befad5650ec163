---
bugfixes:
  - volumes - a move with rsync 3.2.7 no longer damages files that end in zeros, as those of PostgreSQL and SQLite do.
minor_changes:
  - volumes - the source of a move keeps the old copy for a day, as ``old-ID.VOLUME``; ``flotilla volume ls`` shows it.
