---
# Entry point of its own, so that a play that has prepared the hosts can do this alone.
- name: repository | Configure apt's source, key and pinning
  flotilla.cluster.host_service:
    services: ["{{ __docker_plan.repository.service }}"]

- name: repository | Show what would be installed
  ansible.builtin.debug:
    msg: "apt would install {{ __docker_plan.repository.due | join(', ') }} from {{ docker_repository_url }}."
  changed_when: true
  when: ansible_check_mode

- name: repository | Install from the repository
  when: not ansible_check_mode
  block:
    - name: repository | Update the repository's package lists
      ansible.builtin.include_role:
        name: flotilla.cluster.bootstrap
        tasks_from: update
        rolespec_validate: false

    - name: repository | Install docker
      flotilla.cluster.with_progress:
        module: ansible.builtin.apt
        options:
          name: "{{ __docker_plan.repository.due }}"
          state: latest # of what the preferences allow, which is the version that is asked for
          install_recommends: false
          allow_downgrade: "{{ docker_version != '' or docker_containerd_version != '' }}"
          # Nothing starts before it is configured; a docker that runs is restarted, and its containers live on.
          policy_rc_d: "{{ 101 if 'docker-ce' not in __flotilla_look.host.packages else omit }}"
          lock_timeout: 300
      environment:
        NEEDRESTART_SUSPEND: "1" # it would restart whatever else has old libraries
      register: __docker_apt
      # Told below. Not by a rescue: with any_errors_fatal the hosts without a failure would go there, too.
      failed_when: false

# apt is content with what there is when the preferences allow nothing else.
# In check mode, too: a task that is skipped would register that in place of the look.
- name: repository | Inspect the installed packages
  flotilla.cluster.host_info:
    settings: true
    role: "{{ __flotilla_look.role }}"
  register: __flotilla_look # noqa: var-naming[no-role-prefix] all roles share it

- name: repository | Plan again
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: decide
    rolespec_validate: false

- name: repository | Report why docker could not be installed
  ansible.builtin.fail:
    msg: >-
      {{ __docker_plan.repository.due | join(', ') or 'docker' }} cannot be had from {{ docker_repository_url }} (suite
      {{ __docker_plan.repository.suite }}, version {{ docker_version or 'any' }}):
      {{ __docker_apt.msg | default("it has no such version; 'apt-cache madison docker-ce' on the host lists those that it has") }}
  when:
    - not ansible_check_mode
    - __docker_apt.msg is defined or __docker_plan.repository.due | length > 0
