---
minor_changes:
  - playbook compose.yml and role service - ``service_compose`` runs the services of docker compose's files on all machines.
  - role service - ``after`` says which services have to be up before another one is started, and ``once`` runs a container to its end once for each version.
  - role service - what ends with 0 and is not restarted (``restart`` is ``on-failure`` or ``no``) counts as up.
  - role service - commands, variables and health checks may have line breaks, and words longer than 2 KB.
  - module fleet_unit - ``units[].after`` names units that have to be where they should be first.
  - module image_build - builds an image on one host from a folder of the controller.
  - role service - what docker refuses fails the play within seconds, with docker's own sentence, which ``fleetctl list-units`` shows as well.
  - role service - names of environment variables may have dots and dashes.
  - role service - a replica is found by others within seconds after its health check passes for the first time, whatever its interval.
  - role service - tells at its end where services answer.
bugfixes:
  - role service - a replica of an image that is built goes only to machines that have it. The next deployment of such a file runs its built one-time
    services, such as a migration, once more.
  - role service - a health check that is a list of words, as ``CMD`` of a compose file, needs no shell in the image. Run ``site.yml`` first; the next
    deployment updates services that have such a check.
