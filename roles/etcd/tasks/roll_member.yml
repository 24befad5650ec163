---
- name: roll_member | Restart one member and wait for a healthy cluster
  any_errors_fatal: true
  block:
    - name: roll_member | Take the lock
      ansible.builtin.import_tasks: take_lock.yml

    - name: roll_member | Require a healthy cluster after waiting
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __etcd_access.names }}"
        wait: true
      when: __etcd_locked.attempts | default(1) > 1

    # Others elect a leader only when they miss the old one; asked to, they have a new one at once.
    - name: roll_member | Transfer leadership
      flotilla.cluster.etcd_member:
        name: "{{ etcd_name }}"
        state: follower

    # A version to come cannot read what the one before the present one wrote. A member starts from its newest raft
    # snapshot and reads only what its log has after that.
    - name: roll_member | Trigger a raft snapshot
      ansible.builtin.include_tasks: flush_member.yml
      when: __etcd_flush_first | default(false)

    - name: roll_member | Restart
      flotilla.cluster.host_service:
        services: ["{{ __etcd_plan.service | combine({'restart': 'auto'}) }}"]

    - name: roll_member | Wait for the whole cluster
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __etcd_access.names }}"
        wait: true
      when: not ansible_check_mode

    - name: roll_member | Release the lock
      ansible.builtin.import_tasks: release_lock.yml
