---
# One machine of reboot.yml, from the lock to the lock's end.
- name: reboot_machine | Require all etcd members to be healthy
  flotilla.cluster.etcd_cluster_info:
    members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.names }}"
    wait: true

- name: reboot_machine | Check that all machines are in the fleet
  flotilla.cluster.fleet_machine_info:
  register: __reboot_fleet
  until:
    - __reboot_fleet.machines | length >= __reboot.machines
    - __reboot.addresses is subset(__reboot_fleet.machines | map(attribute='primary_ip'))
  retries: 30
  delay: 2
  when: __reboot.machine

- name: reboot_machine | Take the reboot lock
  flotilla.cluster.etcd_kv:
    keys: ["{{ __reboot.lock }}"]
    on_mismatch: skip
  register: __reboot_locked

- name: reboot_machine | Fail if another run holds the lock
  when: __reboot_locked.left_alone | length > 0
  block:
    - name: reboot_machine | Read the lock's holder
      flotilla.cluster.etcd_kv_info:
        keys: ["{{ __reboot.lock.key }}"]
      register: __reboot_holder

    - name: reboot_machine | Report the lock's holder
      ansible.builtin.fail:
        msg: >-
          {{ __reboot_other }} reboots or updates machines of this cluster and has the lock {{ __reboot.lock.key }}: wait until that is over.
          If that run was killed, or that machine is gone for good, go on with -e reboot_owner={{ __reboot_other }}, or wait until the lock ends by itself
      vars:
        __reboot_other: "{{ __reboot_holder.data[__reboot.lock.key] | default('a run that has just ended') }}"

- name: reboot_machine | Reboot while holding the lock
  block:
    - name: reboot_machine | Check whether the machine is already drained
      flotilla.cluster.fleet_machine:
      register: __reboot_before
      when: __reboot.machine

    # A machine that somebody else has drained stays so.
    - name: reboot_machine | Record that this playbook drains the machine
      flotilla.cluster.etcd_kv:
        keys:
          - key: "{{ __reboot.mark }}"
            value: "{{ __reboot.lock.value }}"
      when:
        - __reboot.machine
        - not __reboot_before.machine.draining

    - name: reboot_machine | Drain the machine
      when: __reboot.machine
      run_once: true # the play has one host at a time
      block:
        # Units that stick to the machine are down until it is back.
        - name: reboot_machine | Move the machine's units to other machines
          flotilla.cluster.fleet_machine:
            drained: true
            move_volumes: false
            allow_downtime: true
            timeout: "{{ drain_timeout | default(300) }}"
          register: __reboot_drain

        - name: reboot_machine | List units that are down during the reboot
          ansible.builtin.debug:
            msg: "{{ __reboot_drain.homeless.values() | list }}"
          when: __reboot_drain.homeless | length > 0

        # The drain may have waited for a job or a backup for hours.
        - name: reboot_machine | Require all etcd members to be still healthy
          flotilla.cluster.etcd_cluster_info:
            members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.names }}"
            wait: true
          register: __reboot_members
      rescue:
        # Otherwise the units that stick to it would stay down.
        - name: reboot_machine | Return the machine to service without a reboot
          ansible.builtin.import_tasks: reboot_undrain.yml
          vars:
            __reboot_wait: false

        - name: reboot_machine | Report why the machine was not rebooted
          ansible.builtin.fail:
            msg: >-
              {{ inventory_hostname }} was not rebooted, as
              {{ ('it could not be drained: ' ~ __reboot_drain.msg) if __reboot_drain is failed else __reboot_members.msg }}

    - name: reboot_machine | Transfer etcd leadership
      flotilla.cluster.etcd_member:
        name: "{{ etcd_name }}"
        state: follower
      when: __reboot.member

    - name: reboot_machine | Upgrade packages
      ansible.builtin.apt:
        upgrade: dist
        lock_timeout: 300
      when: __reboot.upgrade

    - name: reboot_machine | Check whether the machine still needs a reboot
      ansible.builtin.stat:
        path: /run/reboot-required
      register: __reboot_asked_now

    # The drain and the upgrade may have outlasted it. This fails if another run or machine has it by now.
    - name: reboot_machine | Renew the reboot lock
      flotilla.cluster.etcd_kv:
        keys: ["{{ __reboot.lock }}"]
      when: not ansible_check_mode

    # A container has the kernel's boot id, so its first process is looked at as well.
    - name: reboot_machine | Reboot
      ansible.builtin.reboot:
        reboot_timeout: "{{ __reboot.timeout }}"
        boot_time_command: cut -d ' ' -f 22 /proc/1/stat | cat /proc/sys/kernel/random/boot_id -
      when: __reboot.always or __reboot_asked_now.stat.exists

    - name: reboot_machine | Wait until all etcd members are healthy
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __flotilla_plan.hosts[inventory_hostname].etcd_access.names }}"
        wait: true
        timeout: "{{ __reboot.timeout }}"
      when: not ansible_check_mode

    - name: reboot_machine | Wait until the machine rejoins the fleet
      flotilla.cluster.fleet_machine_info:
      register: __reboot_fleet
      until: __reboot_before.machine.id in __reboot_fleet.machines | map(attribute='id')
      retries: 60
      delay: 2
      when:
        - __reboot.machine
        - not ansible_check_mode

    - name: reboot_machine | Return the machine to service and wait until its units are up
      ansible.builtin.import_tasks: reboot_undrain.yml
      vars:
        __reboot_wait: true
  # Also after a failure, so that the next run may finish this; not when the machine has not come back.
  always:
    - name: reboot_machine | Release the reboot lock
      flotilla.cluster.etcd_kv:
        keys:
          # it may have ended meanwhile, and be another run's now
          - key: "{{ __reboot.lock.key }}"
            if_value: "{{ __reboot.lock.value }}"
        state: absent
        on_mismatch: skip
