---
- name: bootstrap_mode | Check for an existing cluster and data
  ansible.builtin.include_tasks: look.yml
  # Where no member can run, the hosts have been looked at well enough.
  when: __etcd_plan.look

- name: bootstrap_mode | Get a discovery token
  ansible.builtin.include_tasks: discovery.yml
  when:
    - etcd_bootstrap == 'discovery'
    - __etcd_plan.forms
    - __etcd_plan.refused | length == 0

- name: bootstrap_mode | Reject changes that could lose data
  ansible.builtin.fail:
    msg: "{{ __etcd_plan.refused | join('; ') }}"
  when: __etcd_plan.refused | length > 0
  run_once: true

# A joining member runs these tasks itself.
- name: bootstrap_mode | Join hosts to the running cluster
  ansible.builtin.include_tasks: grow.yml
  when:
    - __etcd_joiner is not defined
    - __etcd_plan.join | length > 0
