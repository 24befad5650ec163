---
# Deploys a folder of Quadlets, or of other unit files, to the cluster; docs/quadlets.md says how they run.
#   ansible-playbook -i INVENTORY flotilla.cluster.quadlets -e quadlets=shop
#   ... -e service_application=shop       destroys units from an earlier run with this name that are no longer in the folder
#   ... -e quadlets_state=absent          stops and removes them; volumes stay on the machines
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Deploy Quadlets
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  become: true
  tasks:
    - name: Validate and plan the Quadlets
      flotilla.cluster.decision:
        about: quadlets
        given:
          folder: "{{ quadlets | default('') | string }}"
          here: "{{ '.' | realpath }}"
          state: "{{ quadlets_state }}"
          application: "{{ service_application | default('') }}"
      register: __quadlets_plan
      run_once: true

    - name: Find reachable machines
      ansible.builtin.ping:

    - name: Deploy or remove through the first reachable machine
      run_once: true
      block:
        # fleetctl reads them there, with their drop-ins and the files that they name. copy takes a second for each.
        - name: Copy the folder to a machine
          ansible.builtin.command:
            argv: [sh, -c, 'umask 077 && mkdir -p "$0" && base64 --decode | tar -xzo -C "$0" && chmod 700 "$0"', "{{ folder }}"]
            stdin: "{{ lookup('ansible.builtin.pipe', 'bash -o pipefail -c ' ~ pack | quote ~ ' ' ~ source | quote) }}"
          changed_when: false
          no_log: true # passwords may be among them

        - name: Decrypt Ansible Vault files
          ansible.builtin.copy:
            src: "{{ source }}/{{ item }}"
            dest: "{{ folder }}{{ item }}"
            mode: "0600"
          # grep fails when no file is encrypted
          loop: "{{ query('ansible.builtin.lines', 'cd ' ~ source | quote ~ ' && grep -Rl ^.ANSIBLE_VAULT . || :') }}"
          changed_when: false
          diff: false

        - name: Start or remove the Quadlets in fleet
          ansible.builtin.command:
            argv: "{{ __quadlets_plan.command + [folder] }}"
          register: result
          changed_when: result.stdout | length > 0

        - name: Show the warnings of fleetctl
          ansible.builtin.debug:
            msg: "{{ result.stderr_lines }}"
          when: result.stderr_lines | length > 0
      always:
        - name: Remove the folder from the machine
          ansible.builtin.file:
            path: "{{ folder }}"
            state: absent
          changed_when: false
  vars:
    # paths begin where the command is called
    source: "{{ quadlets | expanduser | realpath }}"
    # without the variable, the tar of macOS adds files of its own
    pack: COPYFILE_DISABLE=1 tar -czhf - --exclude=.git -C "$0" . | base64
    # of this run alone: what a killed one has left is not deployed again
    folder: "/run/fleet/deploy/{{ lookup('flotilla.cluster.this_run') }}/"
    quadlets_state: present
