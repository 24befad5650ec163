---
- name: Inspect the host
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: look
    rolespec_validate: false
  when: __flotilla_look is not defined

- name: Plan the host
  flotilla.cluster.decision:
    about: discovery
  register: __discovery_plan

- name: Install packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: packages
    rolespec_validate: false
  vars:
    bootstrap_packages: "{{ __discovery_plan.packages }}"
  when: __discovery_plan.packages | length > 0

- name: Run the service
  flotilla.cluster.host_service:
    services: "{{ __discovery_plan.services }}"

# The proof that it works is a token; none is left.
- name: Test the service
  when: not ansible_check_mode
  module_defaults:
    flotilla.cluster.etcd_discovery: "{{ __discovery_plan.access }}"
  block:
    - name: Create a test token
      flotilla.cluster.etcd_discovery:
        size: 1
      register: __discovery_token
      changed_when: false
      no_log: true
      # Its face takes a moment longer than its port.
      until: __discovery_token is succeeded
      retries: 5
      delay: 1

    - name: Remove the test token
      flotilla.cluster.etcd_discovery:
        token: "{{ __discovery_token.token_url | default(__discovery_token.token) }}"
        state: absent
      changed_when: false

- name: Show the discovery URL
  ansible.builtin.debug:
    msg: "{{ __discovery_plan.told }}"
