---
# For a fleet whose etcd has gone back in time: volumes may have moved since. The leader would find them by itself, too.
- name: reconcile_volumes | Have all machines report their data
  flotilla.cluster.volume_info:
    refresh: true
  register: __data
  until: __data.volumes is defined and __data.volumes | selectattr('missing') | selectattr('units') | length == 0
  # a move that was under way at the time of the snapshot has to end first
  retries: 6
  delay: 5
  # reported by the next task, with the fix
  failed_when: false
  run_once: true

- name: reconcile_volumes | Fail if a service lacks its data
  vars:
    __lost: "{{ __data.volumes | default([]) | selectattr('missing') | selectattr('units') }}"
  ansible.builtin.fail:
    msg: >-
      etcd is up, but {{ __lost[0].name ~ ': ' ~ __lost[0].error if __lost else __data.msg }}. See 'flotilla volume ls'.
  when: __data.volumes is not defined or __lost | length > 0
  run_once: true

- name: reconcile_volumes | Wait for the services whose data were on another machine
  vars:
    __moved: "{{ __data.volumes | selectattr('loss') | selectattr('present') | map(attribute='units') | flatten }}"
  when: __moved | length > 0
  run_once: true
  block:
    - name: reconcile_volumes | List the units
      flotilla.cluster.fleet_unit_info:
        fields: [desired_state]
      register: __units

    - name: reconcile_volumes | Wait until they are up
      flotilla.cluster.fleet_unit:
        units: >-
          {{ __units.units | selectattr('desired_state', '==', 'launched') | selectattr('name', 'in', __moved)
             | map('dict2items') | map('selectattr', 'key', '==', 'name') | map('list') | map('items2dict') }}
      register: __started
      # the machine that lacks their data may not have let them go yet
      until: __started is succeeded
      retries: 4
      delay: 5
