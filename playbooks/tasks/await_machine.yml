---
# For hosts of fleet whose etcd was made anew.
- name: await_machine | Wait until the machine is in the fleet
  flotilla.cluster.fleet_machine:
  register: __accept_machine
  until: __accept_machine.machine is defined
  retries: 30
  delay: 2
  # reported by the next task, with the fix
  failed_when: false
  when: not ansible_check_mode

- name: await_machine | Fail if the machine has not come back
  ansible.builtin.fail:
    msg: >-
      etcd is up, but fleet on {{ inventory_hostname }} has not joined it: {{ __accept_machine.msg }}. Run site.yml, which
      starts fleet and gives each machine the etcd user that these data may lack.
  when:
    - __accept_machine is not skipped
    - __accept_machine.machine is not defined
