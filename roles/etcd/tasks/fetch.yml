---
# Entry point of its own, so that a play can make sure of the archive before it changes any host.
- name: fetch | Choose the release
  ansible.builtin.include_tasks: plan.yml
  when: __flotilla_roles is not defined

- name: fetch | Download the release, unless etcd comes from the distribution
  ansible.builtin.include_tasks: download.yml
  when: __etcd_plan.release is not none
