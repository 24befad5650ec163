---
# All members include this file for each name, which keeps the order. The others skip this one task, and wait.
- name: roll_next | Restart the member {{ __etcd_rolling }}
  ansible.builtin.include_tasks: roll_member.yml
  when: __etcd_plan.by_host[inventory_hostname].name == __etcd_rolling
