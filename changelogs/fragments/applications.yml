major_changes:
  - flotilla - the new command deploys and operates compose files with ``up``, ``ps``, ``logs``, ``exec``, ``run``, ``restart``, ``stop``,
    ``start``, ``scale``, ``pull``, ``down``, ``ls``, ``history`` and ``rollback``. It is installed with ``fleetctl``.
  - fleetd - a deployment is a release in etcd, with the digests of its images and the versions of its files. The cluster finishes it or rolls
    it back without the client, and keeps the last ten.
minor_changes:
  - role service - the new ``service_monitor``, ``service_wait`` and ``service_pull``, and the keys ``monitor`` and ``wait_for_ports``.
  - compose files - docker compose is downloaded on Linux if there is none of version 2 or later.
  - deployments from git - compose files and Quadlets need no Ansible on the machines, and the job sees the volumes of all machines.
  - fleetctl web - the page lists applications and their releases.
breaking_changes:
  - role service - deployments need fleet 2.1.0 on all machines. Run ``site.yml`` first, and then ``from_git.yml`` for each repository.
  - role service - a play that changes something waits 30 seconds more, while the cluster watches the new replicas. ``service_monitor`` sets
    the time, and ``service_wait=false`` returns at once.
  - role service - a replica without a health check is up only when it listens on one of its TCP ports. For one that does not, set
    ``wait_for_ports`` to an empty list.
  - role service - ``pull=always`` looks a tag up at each deployment, and no longer at each start of a container. ``docker ps`` shows the digest
    of an image; its name is in the label ``flotilla.image``.
  - role service - earlier versions of passwords and other files stay in the cluster, encrypted, for as long as one of the ten releases has them.
  - fleetctl - the Python package is now ``flotilla``, in the folder ``src``. Run ``pipx install --force ./src``.
