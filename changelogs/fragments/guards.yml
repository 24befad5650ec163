---
security_fixes:
  - deployments - an empty ``allow``, ``basic_auth``, ``tls``, ``backup``, ``standby`` or other protecting key is refused, and so are
    keys without a value and keys of ``x-flotilla`` that docker compose drops. They switched the protection off in silence.
  - proxy - guards judge the host name and path that the service gets, and no upgrade but WebSocket is passed on. A plan in which
    ``strip_path``, a wildcard, an entry without host or a published port leads around a guard is refused.
  - API - the role ``fleet:viewer`` gets only listed fields, which are names, states and figures. Unit files, releases, journals, ``status``
    and the texts of errors need ``fleet:operator``. Releases no longer store ``backup.target`` and ``backup.before`` unencrypted.
bugfixes:
  - certificates - lego 5, which has another command line, is refused with the name of a release that works.
  - releases - a replica's crash counts while its release is monitored, even if systemd has started it again before its machine has
    written its state.
  - etcd_maintenance - nothing is defragmented if a member was lost during the compaction.
