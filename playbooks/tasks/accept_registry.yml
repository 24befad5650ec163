---
# For hosts of fleet whose etcd was made anew, which they would not follow else. Units that it does not know stop: whoever
# recovers has confirmed that, and a restore has named them. With -e fleet_accept_registry=false all units run on, and fleet waits.
- name: accept_registry | Explain how to resume fleet
  ansible.builtin.debug:
    msg: >-
      The machines of fleet keep everything as it is while this etcd is not the one that they followed. When it is the one to
      follow, run fleetd --accept-registry on all of them at about the same time; units that it does not know stop then.
  run_once: true
  when: not fleet_accept_registry | default(true) | bool

- name: accept_registry | Accept etcd's current data
  ansible.builtin.command:
    argv: [fleetd, --accept-registry]
    # role etcd alone brings no fleet
    removes: /etc/systemd/system/fleet.service
  register: __accept_done
  changed_when: true
  when: fleet_accept_registry | default(true) | bool

- name: accept_registry | Wait for fleet
  ansible.builtin.import_tasks: await_machine.yml
  when:
    # the command has a duration only where it ran
    - __accept_done.delta | default(none) is not none
    # these get their users of etcd next
    - not __machines_are_new | default(false)

- name: accept_registry | Correct the records of volumes
  ansible.builtin.include_tasks: reconcile_volumes.yml
  when: __accept_machine.machine is defined
