---
# Takes all members to the version that the inventory asks for, one after the other, the leader last.
- name: upgrade | Go by what the inventory asks for, not by what is installed
  ansible.builtin.set_fact:
    __etcd_upgrading: true

- name: upgrade | Look at all members
  ansible.builtin.include_tasks: whole.yml

- name: upgrade | Go to the version
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: upgrade | Refuse to touch a cluster that is not healthy
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __etcd_access.names }}"
        wait: true
      register: __etcd_whole
      run_once: true

    - name: upgrade | Refuse a step that etcd does not take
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

    - name: upgrade | Bring the release to all hosts
      ansible.builtin.include_tasks: release.yml
      vars:
        __etcd_flushed: true

    - name: upgrade | Take the next member there
      ansible.builtin.include_tasks: roll_member.yml
      loop: "{{ __etcd_whole.restart_order | select('in', __etcd_step.due) }}"
      loop_control:
        loop_var: __etcd_rolling
      when: not ansible_check_mode
      vars:
        __etcd_flush_first: "{{ __etcd_step.flush }}"

    - name: upgrade | Say what would be done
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
- name: upgrade | Keep the members as described
  ansible.builtin.include_tasks: main.yml
  vars:
    __etcd_flushed: true
