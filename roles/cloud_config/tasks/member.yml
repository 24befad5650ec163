---
- name: member | Plan the machine
  ansible.builtin.include_tasks: decide.yml

- name: member | Store a discovery token for the cluster
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: token
    rolespec_validate: false
  vars:
    etcd_discovery_token_file: "{{ __cloud_config_plan.token_file }}" # noqa: var-naming[no-role-prefix] it is for role etcd
    ansible_connection: flotilla.cluster.controller # no member exists yet that could ask
  when: __cloud_config_plan.member.fetch_token

- name: member | Create keys and certificates
  ansible.builtin.import_role:
    name: flotilla.cluster.pki
    rolespec_validate: false
  vars: # noqa: var-naming[no-role-prefix] they are for role pki
    pki_host_directory: "{{ __cloud_config_plan.member.pki_directory }}"
    pki_certificates: "{{ __cloud_config_plan.member.certificates }}"
    pki_extra_certificates: []
    pki_renewal: controller
    pki_users: []
    ansible_connection: flotilla.cluster.controller
  delegate_to: localhost

# The token and the keys are there by now.
- name: member | Plan again
  ansible.builtin.include_tasks: decide.yml
  vars:
    __cloud_config_final: true

- name: member | Validate the token
  ansible.builtin.include_tasks: token.yml
  when: __cloud_config_plan.member.judge_token

# Documents depend on what other hosts of the play did: one fetches and validates the token, and each describes itself.
- name: member | Write no documents if a host of the cluster has failed
  ansible.builtin.fail:
    msg: >-
      No documents were written, because {{ __cloud_config_failed | join(', ') }} failed and the documents of a cluster depend on
      each other. Correct the error above and run the play again.
  vars:
    __cloud_config_failed: >-
      {{ ansible_play_hosts_all | reject('in', ansible_play_hosts) | select('in', __cloud_config_plan.member.cluster_hosts) }}
  when: __cloud_config_failed | length > 0
  run_once: true

- name: member | Show what a play must do later
  ansible.builtin.debug:
    msg: >-
      etcd has users already, and the one of each new machine is made by a play: fleet lists {{ ansible_play_hosts | join(', ') }}
      once site.yml has run on them
  when: __cloud_config_plan.member.users_later
  run_once: true
