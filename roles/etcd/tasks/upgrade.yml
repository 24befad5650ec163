---
# Takes all members to the version that the inventory asks for, one after the other, the leader last.
- name: upgrade | Target the version in the inventory, not the installed one
  ansible.builtin.set_fact:
    __etcd_upgrading: true

- name: upgrade | Inspect all members
  ansible.builtin.include_tasks: require_all.yml

- name: upgrade | Upgrade to the target version
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: upgrade | Require a healthy cluster
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __etcd_access.names }}"
        wait: true
      register: __etcd_whole
      run_once: true

    - name: upgrade | Reject an unsupported version step
      flotilla.cluster.decision:
        about: etcd_upgrade
        given:
          running: "{{ __etcd_whole.members }}"
          target: "{{ __etcd_plan.wanted.version }}"
          flushes: true
      register: __etcd_step
      run_once: true

    # A member runs another version, or was killed while it wrote its raft snapshot.
    - name: upgrade | Save a snapshot first
      ansible.builtin.include_tasks: backup.yml
      vars:
        __etcd_backup_before: "{{ __etcd_plan.wanted.version }}"
      when: __etcd_step.due | length > 0

    - name: upgrade | Copy the release to all hosts
      ansible.builtin.include_tasks: release.yml
      vars:
        __etcd_flushed: true

    - name: upgrade | Upgrade the next member
      ansible.builtin.include_tasks: roll_next.yml
      loop: "{{ __etcd_whole.restart_order | select('in', __etcd_step.due) }}"
      loop_control:
        loop_var: __etcd_rolling
      when: not ansible_check_mode
      vars:
        __etcd_flush_first: "{{ __etcd_step.flush }}"

    - name: upgrade | Show what would be done
      ansible.builtin.debug:
        msg: >-
          Would take {{ __etcd_access.names | join(', ') }} to etcd {{ __etcd_plan.wanted.version }}{{ ', after each has written a raft snapshot'
          if __etcd_step.flush }}.
      changed_when: true
      when:
        - ansible_check_mode
        - __etcd_step.due | length > 0
      run_once: true

# Everything else that the inventory asks for, and whatever a run that was killed left half done.
- name: upgrade | Configure and run the members
  ansible.builtin.include_tasks: main.yml
  vars:
    __etcd_flushed: true
