---
# Makes one host without data a member of the cluster that runs: without a vote first, so that nothing is at stake. Whatever
# cannot be installed there is found out before the cluster has a member that cannot start.
# Its etcd may have been stopped since the play began.
- name: join | Inspect the host again
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: look
    rolespec_validate: false
  when: inventory_hostname == __etcd_joiner

- name: join | Plan the host
  ansible.builtin.include_tasks: decide.yml

- name: join | Install etcd's programs
  ansible.builtin.include_tasks: install.yml
  when: inventory_hostname == __etcd_joiner

- name: join | Add the member as a learner
  flotilla.cluster.etcd_member:
    peer_urls: ["{{ __etcd_plan.by_host[__etcd_joiner].peer_url }}"]
  run_once: true

- name: join | Start the learner
  ansible.builtin.include_tasks: main.yml
  when: inventory_hostname == __etcd_joiner

- name: join | Promote the learner
  flotilla.cluster.etcd_member:
    peer_urls: ["{{ __etcd_plan.by_host[__etcd_joiner].peer_url }}"]
    state: promoted
  run_once: true
  when: not ansible_check_mode

- name: join | Record the promotion
  ansible.builtin.file:
    path: "{{ __etcd_plan.unfinished_file }}"
    state: absent
  when: inventory_hostname == __etcd_joiner

- name: join | Wait until the new member is healthy
  flotilla.cluster.etcd_cluster_info:
    members: ["{{ __etcd_plan.by_host[__etcd_joiner].name }}"]
    wait: true
  run_once: true
  when: not ansible_check_mode
