---
# One machine of reboot.yml, from the lock to the lock's end.
- name: reboot_machine | Refuse to touch a cluster of etcd that is not whole
  flotilla.cluster.etcd_cluster_info:
    members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.names }}"
    wait: true

- name: reboot_machine | See that all machines are in the fleet
  flotilla.cluster.fleet_machine_info:
  register: __reboot_fleet
  until:
    - __reboot_fleet.machines | length >= __reboot.machines
    - __reboot.addresses is subset(__reboot_fleet.machines | map(attribute='primary_ip'))
  retries: 30
  delay: 2
  when: __reboot.machine

- name: reboot_machine | Take the lock
  flotilla.cluster.etcd_kv:
    keys: ["{{ __reboot.lock }}"]
    on_mismatch: skip
  register: __reboot_locked

- name: reboot_machine | Refuse while another run reboots machines
  when: __reboot_locked.left_alone | length > 0
  block:
    - name: reboot_machine | Look which one does
      flotilla.cluster.etcd_kv_info:
        keys: ["{{ __reboot.lock.key }}"]
      register: __reboot_holder

    - name: reboot_machine | Refuse
      ansible.builtin.fail:
        msg: >-
          {{ __reboot_other }} reboots or updates machines of this cluster and has the lock {{ __reboot.lock.key }}: wait until that is over.
          If that run was killed, or that machine is gone for good, go on with -e reboot_owner={{ __reboot_other }}, or wait until the lock ends by itself
      vars:
        __reboot_other: "{{ __reboot_holder.data[__reboot.lock.key] | default('a run that has just ended') }}"

- name: reboot_machine | Reboot it with the lock
  block:
    - name: reboot_machine | Look whether it is drained already
      flotilla.cluster.fleet_machine:
      register: __reboot_before
      when: __reboot.machine

    # A machine that somebody else has drained stays so.
    - name: reboot_machine | Note that this playbook drains it
      flotilla.cluster.etcd_kv:
        keys:
          - key: "{{ __reboot.mark }}"
            value: "{{ __reboot.lock.value }}"
      when:
        - __reboot.machine
        - not __reboot_before.machine.draining

    - name: reboot_machine | Drain it
      ansible.builtin.import_tasks: drain_machine.yml
      when: __reboot.machine

    - name: reboot_machine | Have another member of etcd lead
      flotilla.cluster.etcd_member:
        name: "{{ etcd_name }}"
        state: follower
      when: __reboot.member

    - name: reboot_machine | Upgrade its packages
      ansible.builtin.apt:
        upgrade: dist
        lock_timeout: 300
      when: __reboot.upgrade

    - name: reboot_machine | Look whether it still asks for a reboot
      ansible.builtin.stat:
        path: /run/reboot-required
      register: __reboot_asked_now

    # A container has the kernel's boot id, so its first process is looked at as well.
    - name: reboot_machine | Reboot
      ansible.builtin.reboot:
        reboot_timeout: "{{ __reboot.timeout }}"
        boot_time_command: cut -d ' ' -f 22 /proc/1/stat | cat /proc/sys/kernel/random/boot_id -
      when: __reboot.always or __reboot_asked_now.stat.exists

    - name: reboot_machine | Wait until etcd is whole again
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.names }}"
        wait: true
        timeout: "{{ __reboot.timeout }}"
      when: not ansible_check_mode

    - name: reboot_machine | Wait until it is in the fleet again
      flotilla.cluster.fleet_machine_info:
      register: __reboot_fleet
      until: __reboot_before.machine.id in __reboot_fleet.machines | map(attribute='id')
      retries: 60
      delay: 2
      when:
        - __reboot.machine
        - not ansible_check_mode

    - name: reboot_machine | Let it be used again
      flotilla.cluster.fleet_machine:
        drained: false
      when:
        - __reboot.machine
        - not __reboot_before.machine.draining or __reboot.marked

    - name: reboot_machine | Note that it is used again
      flotilla.cluster.etcd_kv:
        keys: ["{{ __reboot.mark }}"]
        state: absent
  # Also after a failure, so that the next run may finish this; not when the machine has not come back.
  always:
    - name: reboot_machine | Give the lock back
      flotilla.cluster.etcd_kv:
        keys:
          # it may have ended meanwhile, and be another run's now
          - key: "{{ __reboot.lock.key }}"
            if_value: "{{ __reboot.lock.value }}"
        state: absent
        on_mismatch: skip
