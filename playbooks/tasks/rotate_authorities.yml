---
- name: rotate_authorities | Advance the CA rotation
  flotilla.cluster.pki_authority:
    directory: "{{ __flotilla_look.settings.pki_directory }}"
    authorities: "{{ __flotilla_plan.hosts[inventory_hostname].pki.authorities }}"
    cluster: "{{ __flotilla_look.settings.pki_cluster }}"
    passphrase: "{{ __flotilla_look.settings.pki_ca_passphrase }}"
    read_only: "{{ omit if __flotilla_look.settings.pki_read_only is none else __flotilla_look.settings.pki_read_only }}"
    authority_days: "{{ __flotilla_look.settings.pki_ca_days }}"
    rotation: "{{ rotate_certs_step }}"
    reissue_before: "{{ __rotation.since }}"
  run_once: true

- name: rotate_authorities | Distribute the CAs to the hosts
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    rolespec_validate: false

- name: rotate_authorities | Restart members that lack the CAs, one at a time
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    rolespec_validate: false
  when: inventory_hostname in groups[etcd_group | default('etcd')]
