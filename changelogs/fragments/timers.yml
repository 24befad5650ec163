bugfixes:
  - fleet - a timer, path or socket that came to a machine before its service stayed inactive, and a drain still ended with 0. The timer of
    a Quadlet now follows its service. Any other one reports the missing service, and is started when that arrives.
  - fleet - a unit with ``MachineOf`` could start before its peer, while that waited for a conflicting unit to stop.
  - fleet - an etcd that is out of space is no longer reported as having no quorum.
  - firewall - on Debian 13 its unit restarted every second, and ``site.yml`` could fail on that. The ports were closed all the same.
