---
# What cluster_plan has decided about this host.
__etcd_plan: "{{ __flotilla_plan.hosts[inventory_hostname].etcd }}"
__etcd_access: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access }}"
# Whether this host's member waits for a restart.
__etcd_pending: "{{ 'etcd.service' in __flotilla_services.pending }}"
__etcd_stamp: "{{ now(utc=true).strftime('%Y%m%dT%H%M%SZ') }}"
__etcd_flush_file: /run/systemd/system/etcd.service.d/flotilla-flush.conf
