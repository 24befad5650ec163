---
# Moves all units off machines and waits until they run elsewhere; none is placed there until undrain.yml.
#   ansible-playbook -i INVENTORY flotilla.cluster.drain -e drain_hosts=core-02      (several with commas)
# It fails if a unit is down afterwards, such as one that sticks to the machine. Stop such a unit first if that is intended.
# Volumes move with their units, unless drain_volumes=false; writable folders of the machine do not.
# drain_timeout: seconds that one machine may take (300), not counting the wait for a backup or a job's run that has begun.
# The cluster goes on with a longer copy: run this again to wait for it.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Drain machines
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

    # Only those that are meant are asked: another one may be lost, and that be the reason for all of this.
    - name: Ask fleet for its machines
      flotilla.cluster.fleet_machine_info:
      register: __drain_seen
      when: inventory_hostname in __drain.hosts

    - name: Fail if no machine would be left for the units
      flotilla.cluster.decision:
        about: drain
        given:
          hosts: "{{ __drain.hosts }}"
          machines: "{{ __drain_seen.machines }}"
      when: inventory_hostname in __drain.hosts

    - name: List volumes that have no backup
      ansible.builtin.include_tasks: tasks/unsaved_volumes.yml
      when: inventory_hostname in __drain.hosts

    - name: Move the machine's units and their volumes to other machines
      flotilla.cluster.fleet_machine:
        drained: true
        move_volumes: "{{ drain_volumes | default(true) }}"
        timeout: "{{ drain_timeout | default(300) }}"
      # one after the other, so that units move once
      throttle: 1
      when: inventory_hostname in __drain.hosts
