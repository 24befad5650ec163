---
minor_changes:
  - "secrets - a new value of the secret in ``POSTGRES_PASSWORD`` or ``POSTGRES_PASSWORD_FILE`` becomes the password in the database, and its clients are
    replaced at once, ahead of migrations. A rollback gives the database the earlier one. The release is refused while the database is stopped."
  - "deployments - an image with another major version of PostgreSQL is refused before anything stops. With ``--accept-loss version:SERVICE:MAJOR`` the
    data are converted by the two images, and the old ones are set aside. That also works on a clone. See ``docs/database.md``."
breaking_changes:
  - "deployments - a changed ``POSTGRES_PASSWORD`` that is no secret, as from ``.env``, is refused before anything stops, as it locked the application
    out. Deploy once with ``--accept-loss password:SERVICE`` or ``service_accept_losses``, which sets it in the database."
bugfixes:
  - "restore - data of another major version than that of the running PostgreSQL are refused before anything stops. Data from before a change of the
    secret in ``POSTGRES_PASSWORD`` get its present value at their first start, also on a new cluster."
  - "standby, backups - Redis and Valkey without ``appendonly`` save before each snapshot, so a copy is as new as its time says. If one cannot, the verdict
    says so."
