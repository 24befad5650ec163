---
minor_changes:
  - fleetctl - machines are shown and named by the names of their hosts. Programs get the tables that they got.
  - fleetctl - ``pipx install ./fleet`` installs it on other computers, and ``--cluster`` names the cluster that it asks.
  - playbook site.yml - writes ``fleetctl.conf`` beside the authorities, with which fleetctl reaches the cluster as Ansible does.
  - fleetctl - ``web`` shows the cluster as a live page in the browser, on the way to the cluster that fleetctl has anyway.
  - module fleet_machine - ``machine`` may be the name of the host, or its address.
  - fleetctl - ``journal`` shows all replicas of a service in order of time, and with ``--follow`` goes on where they move.
  - fleetctl - ``exec`` opens a shell in a unit's container, and ``explain`` tells why a unit is where it is.
  - fleetctl - ``events`` prints changes as they come, and ``top`` shows processor time and memory by machine and unit.
bugfixes:
  - fleetctl - a command through ``--tunnel`` no longer fails now and then with "nothing listens" on a busy computer.
