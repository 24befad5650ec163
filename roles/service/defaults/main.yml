---
# The services, each a dictionary.
service_list: []

# Compose files on the controller whose services belong to the deployment as well.
service_compose: []

# Values of variables in these files, in addition to those from the environment and from the file .env.
service_compose_variables: {}

# Whether images of these files may be built; false where a play does not reach all machines, as in a deployment from git.
service_builds: true

# Whether services may start with empty volumes although machines that may have their data do not answer,
# although they have had data under another name, or although their folder on the controller cannot be copied.
service_accept_losses: []
service_new_volumes: false

# Whether to take the application over from docker compose on one of the machines, with its data.
service_adopt: false

# Name of the application; with service_compose the default is the name that docker compose gives to it.
service_application: ""

# "absent" removes the whole deployment and its history, but not its volumes.
service_state: present

# The proxies in front of them, each a dictionary.
service_proxies: []

# Where and when all data of the application are backed up, a dictionary.
service_backup: {}

# How and when its standby copy and its backups are verified, a dictionary.
service_verify: {}

# Timeout per replica, in seconds. Restarts whenever another replica becomes ready.
service_timeout: 300

# When tags are looked up in their registries, for all services: missing, always or never. By default each service says so.
service_pull: ""

# Seconds for which the cluster watches new replicas, for services that do not say so themselves.
service_monitor: 30

# Whether the play waits for the end of that watch.
service_wait: true

# Whether to roll back when a service does not come up.
service_rollback: true

# Whether the play succeeds although a replica that was waiting for its machine before still does.
service_allow_downtime: false
