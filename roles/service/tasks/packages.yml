---
# Entry point for playbooks that prepare hosts for services, too. Hosts that do not answer are left out from here on.
- name: packages | Inspect the hosts
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: look
    rolespec_validate: false
  when: __flotilla_look is not defined

- name: packages | Record the hosts that need the packages
  ansible.builtin.set_fact:
    __service_hosts: "{{ ansible_play_hosts }}"
  run_once: true

- name: packages | Install the packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: packages
    rolespec_validate: false
  vars:
    bootstrap_packages: "{{ service_packages }}"

# Units may go to any of the hosts, and would fail there.
- name: packages | Fail if packages are missing
  ansible.builtin.fail:
    msg: >-
      No service was changed. The services require {{ service_packages | join(', ') }} on all hosts; see the errors above from
      {{ __service_without | join(', ') }}.
  run_once: true
  when: __service_without | length > 0
  vars:
    __service_without: "{{ __service_hosts | difference(ansible_play_hosts) }}"

- name: packages | Plan the remaining steps
  flotilla.cluster.decision:
    about: service_packages
    given:
      packages: "{{ service_packages }}"
  register: __service_installed

- name: packages | Register the packages for machines that join later
  ansible.builtin.copy:
    content: "{{ __service_installed.listed }}"
    dest: /etc/fleet/service.packages
    mode: "0644"
  when: __service_installed.listed != ''
