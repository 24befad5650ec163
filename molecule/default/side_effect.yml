---
- name: Lose the machine that runs a unit
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Run a container somewhere in the cluster
      flotilla.cluster.fleet_unit:
        name: hello.service
        content: "{{ lookup('ansible.builtin.file', playbook_dir ~ '/../../examples/units/hello.service') }}"
      delegate_to: "{{ groups['machines'][0] }}"

    - name: Look where it is
      flotilla.cluster.fleet_unit_info:
        names: [hello.service]
      register: before
      delegate_to: "{{ groups['machines'][0] }}"

    - name: Look which machine that is
      flotilla.cluster.fleet_machine_info:
      register: machines
      delegate_to: "{{ groups['machines'][0] }}"

    - name: Name the victim and a machine that is left
      ansible.builtin.set_fact:
        victim: "{{ name_of[machine.primary_ip] }}"
        victim_id: "{{ machine.id }}"
        survivor: "{{ groups['machines'] | difference([name_of[machine.primary_ip]]) | first }}"
      vars:
        machine: "{{ machines.machines | selectattr('id', 'equalto', before.units[0].machine_id) | first }}"
        name_of: "{{ dict(groups['machines'] | map('extract', hostvars, 'ansible_host') | zip(groups['machines'])) }}"

    - name: Cut its power
      flotilla.cluster.machine_power:
        name: "{{ victim }}"
        state: killed

    - name: Wait until the unit is active elsewhere
      flotilla.cluster.fleet_unit_info:
        names: [hello.service]
      register: after
      until: >-
        after.units[0].machine_id != victim_id and
        after.units[0].states | selectattr('active', 'equalto', 'active') | map(attribute='machine_id') == [after.units[0].machine_id]
      retries: 60
      delay: 1
      delegate_to: "{{ survivor }}"

    - name: Switch the machine on again
      flotilla.cluster.machine_power:
        name: "{{ victim }}"
        state: started

    - name: Wait until fleet has all machines again
      flotilla.cluster.fleet_machine_info:
      register: machines
      until: machines.machines | length == groups['machines'] | length
      retries: 60
      delay: 1
      delegate_to: "{{ survivor }}"
