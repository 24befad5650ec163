---
# Rotates all certificates, one host at a time. etcd and fleet pick them up automatically, so no etcd member and no unit is
# restarted. As in site.yml, a CA in the last third of its lifetime is renewed, with a rolling restart of the members.
#
# With -e rotate_certs_authorities=true the CAs are replaced too, in three passes: hosts trust the old and the new ones; they
# get certificates from the new ones; they trust the new ones only. Members restart one at a time in the first and the last.
# Any other client with a certificate from the fleet API's CA needs a new one before the last pass: stop there with
# -e rotate_certs_keep_old=true, and run again without it.
#
# Certificates older than the start of the rotation are replaced. The next run finishes an interrupted one: it reads that time
# from a file next to the CAs. -e rotate_certs_before=2026-11-23T18:00:00Z overrides it.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Start the rotation
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars: &roles
    __flotilla_roles: [pki, etcd]
  tasks:
    # Before the cluster is planned, which writes into pki_directory.
    - name: Find the hosts that are in a cluster
      flotilla.cluster.host_info:
        settings: true
      register: __flotilla_look

    - name: Start or resume, and require the CAs and all hosts in the play
      flotilla.cluster.decision:
        about: rotation
        given:
          before: "{{ rotate_certs_before | default('') }}"
          now: "{{ now(utc=true, fmt='%Y-%m-%dT%H:%M:%SZ') }}"
          variables:
            rotate_certs_authorities: "{{ rotate_certs_authorities | default(false) }}"
            rotate_certs_keep_old: "{{ rotate_certs_keep_old | default(false) }}"
      register: __rotation
      run_once: true

    - name: Inspect the hosts
      ansible.builtin.import_tasks: tasks/look.yml

    - name: Check that the cluster is healthy
      ansible.builtin.import_tasks: tasks/rotate_gate.yml

    - name: Record the start of the rotation
      ansible.builtin.copy:
        content: "{{ __rotation.since }}\n"
        dest: "{{ __rotation.note }}"
        mode: "0600"
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller
      run_once: true
      when:
        - rotate_certs_before is not defined
        - __rotation.note != ''

    - name: Create new CAs and trust them on all hosts
      ansible.builtin.import_tasks: tasks/rotate_authorities.yml
      vars:
        rotate_certs_step: trust
      when: __rotation.authorities

    - name: Sign with the new CAs
      flotilla.cluster.pki_authority:
        directory: "{{ __flotilla_look.settings.pki_directory }}"
        authorities: "{{ __flotilla_plan.hosts[inventory_hostname].pki.authorities }}"
        passphrase: "{{ __flotilla_look.settings.pki_ca_passphrase }}"
        read_only: "{{ omit if __flotilla_look.settings.pki_read_only is none else __flotilla_look.settings.pki_read_only }}"
        rotation: switch
      run_once: true
      when: __rotation.authorities

- name: Replace certificates
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  serial: 1
  vars: *roles
  tasks:
    - name: Require a healthy cluster
      ansible.builtin.import_tasks: tasks/rotate_gate.yml

    - name: Issue new certificates
      ansible.builtin.include_role:
        name: flotilla.cluster.pki
        rolespec_validate: false
      vars:
        pki_reissue_before: "{{ __rotation.since }}"

    - name: Check that all members accept the new certificates
      ansible.builtin.import_tasks: tasks/rotate_gate.yml

- name: Finish the rotation
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  vars: *roles
  tasks:
    # Else the preflight would compare the new CAs with those that hosts had when the rotation began.
    - name: Inspect the hosts again
      flotilla.cluster.host_info:
        settings: true
      register: __flotilla_look

    - name: Drop the old CAs
      ansible.builtin.import_tasks: tasks/rotate_authorities.yml
      vars:
        rotate_certs_step: drop
      when:
        - __rotation.authorities
        - __rotation.ends

    - name: Restart members that lack a CA renewed meanwhile, one at a time
      ansible.builtin.include_role:
        name: flotilla.cluster.etcd
        rolespec_validate: false
      when:
        - not __rotation.authorities
        - inventory_hostname in groups[etcd_group | default('etcd')]

    - name: Clear the record of the rotation
      ansible.builtin.file:
        path: "{{ __rotation.note }}"
        state: absent
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller
      run_once: true
      when:
        - __rotation.ends
        - __rotation.note != ''
