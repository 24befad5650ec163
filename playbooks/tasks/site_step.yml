---
# All hosts include this file, which keeps the steps in order. The role is included only for the hosts that need the step, so that
# its tasks with run_once run on one of those.
- name: site_step | {{ __site_step.title }}
  ansible.builtin.include_role:
    name: flotilla.cluster.{{ __site_step.role }}
    tasks_from: "{{ __site_step.tasks }}"
    rolespec_validate: false
  vars:
    # for the step "service_packages"
    service_packages: "{{ __flotilla_plan.hosts[inventory_hostname].service_packages }}"
  when: inventory_hostname in __site_step.hosts
