---
minor_changes:
  - flotilla - ``up`` tries each address from another machine, and prints the command that opens a port in ufw, firewalld, nftables or
    iptables. In ``--format=json`` and in the result of module ``deploy``, each entry of ``addresses`` is now a dictionary.
  - flotilla - ``network SERVICE NAME[:PORT]`` connects from the service's container, and ``network`` tries the path to the containers of
    other machines.
  - network - it works on hosts with firewalld, also after a reload.
  - fleetctl - two holders of a floating address are a notice.
bugfixes:
  - fleetctl - a problem that was over within seconds no longer becomes a notice a minute later.
