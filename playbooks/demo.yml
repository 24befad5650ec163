---
# Starts the units of examples/units, kills the machine that runs one of them, and shows the unit on another.
# Local hosts (make up) are switched off as by a power failure. Other machines are switched off only on request:
#   ansible-playbook -i INVENTORY flotilla.cluster.demo -e demo_kill=true
# and you have to switch them on again. -e demo_clean=true removes the units instead.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Run the failover demo
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars:
    __demo_units: "{{ playbook_dir }}/../examples/units"
    __demo_local: "{{ flotilla_local_cluster | default('') }}"
    __demo_fleet:
      - name: hello.service
        content: "{{ lookup('ansible.builtin.file', __demo_units ~ '/hello.service') }}"
      - name: node-watch.service
        content: "{{ lookup('ansible.builtin.file', __demo_units ~ '/node-watch.service') }}"
      - name: web@.service
        content: "{{ lookup('ansible.builtin.file', __demo_units ~ '/web@.service') }}"
        state: inactive
      - name: web@1.service
      - name: web@2.service
  tasks:
    - name: Remove the units
      flotilla.cluster.fleet_unit:
        units: "{{ __demo_fleet | map('combine', {'state': 'absent'}) }}"
      run_once: true
      when: demo_clean | default(false) | bool

    - name: Show a failover
      when: not demo_clean | default(false) | bool
      run_once: true
      block:
        - name: Start a container, one unit on every machine, and two instances of a template
          flotilla.cluster.fleet_unit:
            units: "{{ __demo_fleet }}"
            timeout: 120

        - name: Ask fleet for its machines
          flotilla.cluster.fleet_machine_info:
          register: __demo_machines

        - name: Ask fleet where the units are
          flotilla.cluster.fleet_unit_info:
          register: __demo_before

        - name: Pick the machine that runs hello.service, and a survivor
          flotilla.cluster.decision:
            about: demo
            given:
              machines: "{{ __demo_machines.machines }}"
              units: "{{ __demo_before.units }}"
          register: __demo

        - name: Show where each unit runs
          ansible.builtin.debug:
            msg: "{{ __demo.table }}"

        - name: Fetch its page from the survivor
          ansible.builtin.uri:
            url: "{{ __demo.url }}"
            return_content: true
            use_proxy: false
          register: __demo_page
          until: __demo_page is success
          retries: 10
          delay: 1
          # evaluated before "when", also in a run that only cleans
          delegate_to: "{{ __demo.witness | default(inventory_hostname) }}"

        - name: Show the page, and check that it is that of hello.service
          ansible.builtin.assert:
            that: __demo_page.content | trim == __demo.page
            success_msg: "{{ __demo.page }}"
            fail_msg: >-
              {{ __demo.url }} answers "{{ __demo_page.content | trim | truncate(80) }}", not "{{ __demo.page }}".
              Another program has the port of hello.service: stop it, and run this again.

        - name: Kill the machine and find the unit on another
          ansible.builtin.include_tasks: tasks/demo_failover.yml
          when: __demo_local != '' or demo_kill | default(false) | bool

        - name: Explain how to try a failover
          ansible.builtin.debug:
            msg: >-
              {{ __demo.host }} is not a local host, so it is left alone. To switch it off and see hello.service move, run
              this again with -e demo_kill=true.
          when:
            - __demo_local == ''
            - not demo_kill | default(false) | bool
