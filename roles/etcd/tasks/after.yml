---
# Entry point for a play that runs several services in one go: everything that comes after the unit.
- name: after | Restart members one at a time
  ansible.builtin.include_tasks: roll.yml
  when: "'etcd.service' in __flotilla_services.pending"

- name: after | Delete the discovery token
  ansible.builtin.include_tasks: discovered.yml
  when:
    - __etcd_plan.token_left
    - not ansible_check_mode
