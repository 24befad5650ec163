---
# flotilla adds this to the compose file; docker compose does not read it.
# Lines with "#" are proposals: fill in your own values, remove the "#", and run "flotilla up".
# services:
#   web:
#     deploy: {replicas: 2}  # if it may run twice: one answers while the other is replaced
x-flotilla:
  # web:
  #   listen: [{host: your-domain.example, tls: true, target: 80}]  # HTTPS; point the domain at the machines
  #   acme: {email: you@your-domain.example}
  # backup:  # each night, to any storage that restic knows
  #   target: s3:https://your-storage.example/backups
  #   password: ${BACKUP_PASSWORD}  # flotilla secret set BACKUP_PASSWORD STORAGE_KEY
  #   environment: {AWS_ACCESS_KEY_ID: your-key-id, AWS_SECRET_ACCESS_KEY: "${STORAGE_KEY}"}
