---
# fleetd defragments members under the reboot lock, and a second silent member could cost the quorum.
- name: take_lock | Keep fleetd from defragmenting
  when: not ansible_check_mode
  block:
    - name: take_lock | Read the lock's holder
      flotilla.cluster.etcd_kv_info:
        keys: ["{{ __etcd_lock.key }}"]
      register: __etcd_holder
      failed_when: false

    - name: take_lock | Take the lock, after a defragmentation that has begun
      flotilla.cluster.etcd_kv:
        keys: ["{{ __etcd_lock | combine({'if_revision': 0}) }}"]
        on_mismatch: skip
      register: __etcd_locked
      # any other holder keeps fleetd from it as well, and may stay for long
      when: __etcd_holder.data[__etcd_lock.key] | default(__etcd_lock.value) is match('defragmentation-|' ~ __etcd_lock.value)
      until: __etcd_locked.left_alone | default([]) | length == 0
      # longer than the lease of a defragmentation
      retries: 110
      delay: 3
      changed_when: false
      # a full etcd takes no lock
      failed_when: false
