---
# Returns drained machines to service. Units come back to them as new ones are placed, or with
# fleetctl rebalance.
#   ansible-playbook -i INVENTORY flotilla.cluster.undrain -e drain_hosts=core-02      (several with commas)
- name: Return drained machines to service
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - name: Select the machines
      flotilla.cluster.decision:
        about: drain
        given:
          hosts: "{{ drain_hosts | default('') }}"
      register: __drain
      run_once: true

    - name: Undrain
      flotilla.cluster.fleet_machine:
        drained: false
      when: inventory_hostname in __drain.hosts
