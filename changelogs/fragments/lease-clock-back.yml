---
bugfixes:
  - fleetd - with etcd 3.4, a machine that fell silent just when the leader's clock was set back stayed fenced until that clock had caught
    up. It now ends its lease itself and registers again.
