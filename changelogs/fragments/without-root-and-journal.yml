---
bugfixes:
  - flotilla, fleetctl - ``exec``, and ``journal``, ``status`` and ``restart`` over ssh, work for a user with sudo. ``fleetctl exec --sudo`` is gone.
  - flotilla, fleetctl - ``--since`` and ``--until`` give the last lines of the period on Debian 12 too, and a failed release shows its last lines.
  - pki - the role writes certificates on your own computer without root.
