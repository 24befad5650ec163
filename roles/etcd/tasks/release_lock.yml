---
- name: release_lock | Let fleetd defragment again
  flotilla.cluster.etcd_kv:
    keys: [{key: "{{ __etcd_lock.key }}", if_value: "{{ __etcd_lock.value }}"}]
    state: absent
    on_mismatch: skip
  when: __etcd_locked.left_alone is defined
  changed_when: false
  # it also ends by itself
  failed_when: false
