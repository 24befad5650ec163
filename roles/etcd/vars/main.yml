---
# What cluster_plan has decided about this host.
__etcd_plan: "{{ __flotilla_plan.hosts[inventory_hostname].etcd }}"
__etcd_access: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access }}"
# UTC, in names of snapshots and of data that are kept beside.
__etcd_time_format: "%Y%m%dT%H%M%SZ"
__etcd_flush_file: /run/systemd/system/etcd.service.d/flotilla-flush.conf
# The reboot lock, as plays hold it while they silence a member.
__etcd_lock: {key: /flotilla/reboot/lock, value: etcd-playbook, ttl: 600}
