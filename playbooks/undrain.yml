---
# Returns drained machines to service. Units come back to them as new ones are placed, or with
# fleetctl rebalance. It fails if a unit that waited for the machine is not up within drain_timeout seconds (300).
#   ansible-playbook -i INVENTORY flotilla.cluster.undrain -e drain_hosts=core-02      (several with commas)
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Return drained machines to service
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Select the machines
      flotilla.cluster.decision:
        about: drain
        given:
          hosts: "{{ drain_hosts | default('') }}"
          timeout: "{{ drain_timeout | default(0) }}"
      register: __drain
      run_once: true

    - name: Undrain
      flotilla.cluster.fleet_machine:
        drained: false
        timeout: "{{ drain_timeout | default(300) }}"
      when: inventory_hostname in __drain.hosts
