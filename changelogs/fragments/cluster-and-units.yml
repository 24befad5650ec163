---
bugfixes:
  - Secrets - a vault password that was typed at a prompt is asked for again before it encrypts a cluster's first secret.
  - flotilla, fleetctl - in a folder with inventories of two clusters they ask for ``--cluster``, and no longer follow the last ``site.yml``.
  - docker - gets its rules back when ``nftables.service`` is reloaded or restarted. Builds and containers of units had lost the outside.
  - Floating address - the supervisor lets VRRP through ufw, iptables and firewalld, behind which every machine took the address.
  - Routes - a route to another application's service no longer answers 503 while that service changes its port.
breaking_changes:
  - >-
    Secrets - a CI job refuses to create or rotate the cluster's secrets, as AWX does. Set ``pki_read_only`` to false for a job that commits
    ``.pki``, or throws its cluster away.
  - >-
    fleetctl - ``start`` of a global unit ends with 1 if a machine that fits has not reported it after ten seconds, unless ``Conflicts=`` keeps
    it off. Narrow it with ``MachineMetadata=``, or pass ``--no-block``.
  - >-
    Quadlets - three warnings are refusals now, for content that is not stored yet. Put a secret that only podman has into ``secrets/NAME``.
    Give a file for rootless podman ``User=`` or ``UserNS=`` (``host`` for root). Give a changed network or volume another name, or destroy it first.
