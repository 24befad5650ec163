---
# Replaces the secrets that machines share: the key that encrypts the files of units, and the passwords of etcd's users root,
# fleet-api and fleet-engine. No unit restarts. fleetd does, and for some seconds its API refuses requests.
#
# Machines learn the new key before any of them encrypts with it. They keep the old keys, for snapshots from before.
# After an interrupted run, run it again.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Create the next key for files
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Run the preflight
      ansible.builtin.import_tasks: tasks/check_secrets.yml

    - name: Create the next key on the controller
      flotilla.cluster.decision:
        about: secret_rotation
        given: {step: prepare}
      run_once: true

- name: Let all machines decrypt with the next key
  ansible.builtin.import_playbook: site.yml

- name: Replace the password of etcd's user root
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Require all roles, as a machine that is left out would not get the new secrets
      ansible.builtin.assert:
        that: __flotilla_plan.left_out | length == 0
        fail_msg: No secret was replaced. Run rotate_secrets.yml again without --tags and --skip-tags.
        quiet: true
      run_once: true

    - name: Replace it, unless the user has given plays another login
      ansible.builtin.include_tasks: tasks/rotate_root.yml
      when:
        - __flotilla_look.host.credentials.root_login != 'disabled'
        - __flotilla_look.settings.etcd_username is none

- name: Switch to the next key, and to new passwords
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Replace them on the controller
      flotilla.cluster.decision:
        about: secret_rotation
        given: {step: switch}
      run_once: true

- name: Give the new secrets to etcd and all machines
  ansible.builtin.import_playbook: site.yml

- name: Encrypt the stored files with the new key
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  run_once: true
  tasks:
    - name: Encrypt each file again
      flotilla.cluster.fleet_file:
        reencrypt: true
        # one request reads and writes all project files, which may have several hundred MB
        request_timeout: 3600
      register: __reencrypted

    - name: Fail for files that no key decrypts
      ansible.builtin.fail:
        msg: >-
          The secrets are replaced, but no key of the cluster decrypts {{ __reencrypted.stored.unreadable | join(', ') }}, so units
          that need these files cannot start on another machine: deploy them again
      when: __reencrypted.stored.unreadable | length > 0
