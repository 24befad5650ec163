---
bugfixes:
  - network - containers stay reachable when docker is updated to 28, and with ``firewall-backend`` set to ``nftables`` beside ufw.
  - >-
    images - machines keep the images of releases under tags of their own, so that copies, rollbacks and failovers work with
    containerd's image store, with different stores in one cluster, and when a registry is gone.
  - images - a machine receives each image once, also when a deployment, the leader and replicas ask for it at the same time.
  - role docker - asks the engine for its image store, and refuses settings that would hide its images.
  - network - with podman, a replica no longer fails to start while the container of its last version is being removed.
