---
# Turns the hosts of an inventory into one cluster: etcd on the hosts of the group "etcd", docker, fleet and the network on
# those of the group "machines". For groups of other names: -e etcd_group=... -e fleet_group=...
# Tags: bootstrap, pki, etcd, docker, fleet, network and firewall, one for each role. The preflight always runs.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  tags: [always]
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Bring up the cluster
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  # A cluster is made of all its hosts: when one fails, none goes on.
  any_errors_fatal: true
  vars:
    __flotilla_roles: [bootstrap, pki, etcd, docker, fleet, network, firewall]
    __flotilla_by_tags: true
  tasks:
    # One task runs the services of all roles, so the plan applies the tags, and all tasks are tagged "always".
    - name: Plan the cluster
      tags: [always]
      block:
        - name: Install the bundle on hosts without packages
          flotilla.cluster.bundle:
            src: "{{ bootstrap_bundle | default('') }}"

        - name: Inspect the hosts
          flotilla.cluster.host_info:
            settings: true
          register: __flotilla_look

        - name: Run the preflight and plan the cluster
          flotilla.cluster.cluster_plan:
            roles: "{{ __flotilla_roles }}"
            by_group: true
          register: __flotilla_plan
          run_once: true

    # This task shows the tags to --list-tags. It runs only when --tags names one of them.
    - name: Require the preflight for the roles that --tags selects
      tags: [never, bootstrap, pki, etcd, docker, fleet, network, firewall]
      ansible.builtin.assert:
        that: __flotilla_plan is defined
        fail_msg: No role can run without the preflight. Remove "always" from --skip-tags.
        quiet: true
      run_once: true

    # plugins/plugin_utils/_plan/steps.py lists all steps, in their order.
    - name: Apply the plan
      tags: [always]
      block:
        - name: Take the steps that are due
          ansible.builtin.include_tasks: tasks/{{ 'site_step' if __site_step.role else __site_step.tasks }}.yml
          loop: "{{ __flotilla_plan.steps }}"
          loop_control: &step
            loop_var: __site_step
            label: "{{ __site_step.title }}"
          register: __site_taken

        - name: Evaluate the results
          flotilla.cluster.decision:
            about: site
            gather: [__flotilla_services, __pki_signed]
            given:
              outlines: "{{ __flotilla_plan.outlines }}"
              taken: "{{ __site_taken.results | default([]) | map(attribute='__site_step') }}"
              left_out: "{{ __flotilla_plan.left_out }}"
              warnings: "{{ __flotilla_plan.advice }}"
              inventories: "{{ ansible_inventory_sources }}"
              here: "{{ '.' | realpath }}"
          register: __site_end
          run_once: true

        - name: Take the remaining steps
          ansible.builtin.include_tasks: tasks/{{ 'site_step' if __site_step.role else __site_step.tasks }}.yml
          loop: "{{ __site_end.steps }}"
          loop_control: *step
