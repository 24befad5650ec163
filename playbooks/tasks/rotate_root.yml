---
# The controller's file comes first. If the play is killed in between, recover_secrets.yml finishes.
- name: rotate_root | Create a new password for etcd's user root
  flotilla.cluster.decision:
    about: secret_rotation
    given: {step: root}
  register: __new_root
  run_once: true

- name: rotate_root | Set it in etcd
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: root_password
    rolespec_validate: false
  vars:
    __etcd_root_password: "{{ __new_root.root_password }}"

# That user has the role root, so whoever has root's old password must not be able to derive a valid one.
- name: rotate_root | Find the members' login for the upkeep of etcd
  ansible.builtin.stat:
    path: "{{ item }}"
    get_checksum: false
  loop: "{{ __new_root.upkeep.files }}"
  register: __upkeep_files

- name: rotate_root | Replace that login's password too
  vars:
    __paths: "{{ __upkeep_files.results | default([]) | selectattr('stat.exists') | map(attribute='item') }}"
  when: __paths | length > 0
  block:
    - name: rotate_root | Set it in etcd for the upkeep
      flotilla.cluster.etcd_auth:
        users: ["{{ __new_root.upkeep.user }}"]
      module_defaults:
        group/flotilla.cluster.etcd: >-
          {{ __flotilla_plan.hosts[inventory_hostname].etcd_access.patient
             | combine({'username': 'root', 'password': __new_root.root_password}) }}
      run_once: true
      when: not ansible_check_mode

    - name: rotate_root | Give it to the members
      ansible.builtin.replace:
        path: "{{ item }}"
        regexp: '"password": "\w+"'
        replace: '"password": "{{ __new_root.upkeep.user.password }}"'
      loop: "{{ __paths }}"
      no_log: true
