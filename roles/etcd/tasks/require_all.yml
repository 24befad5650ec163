---
# Entry point of what changes members or their data: all hosts of the group take part, and the cluster is whole.
- name: require_all | Require all members in the play
  ansible.builtin.fail:
    msg: >-
      {{ __etcd_left_out | join(', ') }} of the group {{ etcd_group }} is not in this play: run it without --limit,
      as it has to see all members
  when: __etcd_left_out | length > 0
  run_once: true
  vars:
    __etcd_left_out: "{{ groups[etcd_group] | reject('in', ansible_play_hosts_all) }}"

- name: require_all | Inspect the hosts and plan all members
  ansible.builtin.include_tasks: plan.yml
