---
security_fixes:
  - playbook revoke.yml - shuts out a machine that was stolen. Taking it out of the inventory is not enough for that, though the page of
    role pki suggested so. Run it once if you have lost a machine that was not reset.
  - role pki - while authorities are replaced, members of etcd no longer renew certificates of the old ones with the new ones.
  - role pki - a ``pki_host_directory`` that hides files of others is refused. Until now it was opened to all users (0755).
  - role pki - ``pki_replace_authorities`` gives hosts new keys.
bugfixes:
  - role fleet - a unit with the name of one that the machine has itself is refused there. It was reported as running, and destroying it
    stopped the machine's own.
  - role fleet - a state that a member of etcd has written late no longer stays wrong.
  - fleetctl - ``notices`` ends with 1 at once when etcd does not answer.
  - playbook quadlets.yml - refuses ``--check``, with which it said that nothing would change.
  - role fleet - units stay where they are when an etcd that has stood still ends the leases of all machines.
  - role fleet - on a machine that boots while etcd has no quorum, ``fleetctl`` and the login message say so. fleetd no longer waits for
    etcd and docker at a boot, so give ``After=docker.service`` to units of your own that need docker.
  - role pki - all roles follow ``pki_host_directory``.
  - role service - a backup that a clock has dated into the future no longer stays the newest, and one that is under way ends when its
    machine is cut off.
  - role service - old images are removed with podman, too.
  - fleetctl - drop-ins for several Quadlets (``container.d``, ``shop-.container.d``) come along, in podman's order. Quadlets that have
    such get a new version at the next deployment.
minor_changes:
  - playbook quadlets.yml - brings the folder in one transfer.
