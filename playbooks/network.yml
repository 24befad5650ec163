---
# Moves a running cluster of version 2 onto the network. If containers have to restart, it lists them and asks for confirmation.
#   ansible-playbook -i INVENTORY flotilla.cluster.network
#   ansible-playbook -i INVENTORY flotilla.cluster.network -e network_confirm=true
# A run that was killed, or that has failed, is finished by the next one.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: List what the move interrupts
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Plan the move of each application
      flotilla.cluster.network_move:
      check_mode: true
      changed_when: false
      register: __network_moves
      run_once: true

    - name: Show the containers that restart, and the connections that close
      ansible.builtin.debug:
        msg: "{{ __network_moves.applications or 'No application has to be moved.' }}"
      run_once: true

    - name: Require confirmation
      ansible.builtin.fail:
        msg: Nothing was changed. To go on with what is listed above, run this again with -e network_confirm=true
      run_once: true
      when:
        - __network_moves.applications | length > 0
        - not network_confirm | default(false) | bool
        - not ansible_check_mode

- name: Set up the network
  ansible.builtin.import_playbook: site.yml
  vars:
    network_enabled: true

- name: Move the applications
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    # Until its next start docker would lose lines in the journal, so each container would keep a process that copies them.
    # A restart would end units that run "docker run" in the foreground, so it is left out where a container is not a replica's.
    - name: Restart docker where that interrupts nothing
      ansible.builtin.shell:
        cmd: >-
          test "$(docker info --format '{{ '{{.LiveRestoreEnabled}}' }}')" = true
          && test "$(docker ps --quiet)" = "$(docker ps --quiet --filter label=flotilla.service)" || exit 0;
          systemctl restart docker && echo restarted
        creates: /run/systemd/units/log-rate-limit-burst:docker.service
      register: __network_docker
      throttle: 1
      changed_when: __network_docker.stdout == 'restarted'
      when: __flotilla_look.settings.docker_engine == 'docker'

    - name: Move each application, and wait until it is up
      flotilla.cluster.network_move:
      run_once: true
