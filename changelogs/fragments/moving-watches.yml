---
bugfixes:
  - While a member of etcd hung, applications' watches and locks waited for it, and a machine's network missed replicas that had moved.
