---
# Entry point: a verified snapshot on one host of the play, older ones removed, and a copy on the controller.
- name: backup | Find the members
  ansible.builtin.include_tasks: read_inventory.yml
  when: __etcd_upgrading is not defined

- name: backup | Find reachable hosts
  ansible.builtin.ping:
  register: __etcd_reached
  # any host that answers can save the snapshot; the next task fails if none does
  ignore_unreachable: true
  any_errors_fatal: false

- name: backup | Choose the host, and name the snapshot
  flotilla.cluster.decision:
    about: etcd_backup
    gather: [__etcd_reached]
    given:
      time: "{{ now(true, __etcd_time_format) }}"
      here: "{{ '.' | realpath }}"
      before: "{{ __etcd_backup_before | default('') }}"
  register: __etcd_backup
  run_once: true

- name: backup | Save a snapshot
  run_once: true
  delegate_to: "{{ __etcd_backup.host }}"
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: backup | Create the folder
      ansible.builtin.file:
        path: "{{ etcd_backup_directory }}"
        state: directory
        owner: root
        group: root
        mode: "0700"

    - name: backup | Save, and remove the oldest snapshots
      flotilla.cluster.etcd_snapshot:
        path: "{{ __etcd_backup.path }}"
        keep: "{{ etcd_backup_keep }}"
        # the largest database takes its time
        timeout: "{{ etcd_backup_timeout }}"

    - name: backup | Keep a copy on the controller
      ansible.builtin.import_tasks: copy_out.yml
      when:
        - __etcd_backup.fetch_to != ''
        - not ansible_check_mode

    - name: backup | Show where the snapshot is
      ansible.builtin.debug:
        msg: "{{ __etcd_backup.report }}"

    # Only what is worth it: a member does not answer meanwhile.
    - name: backup | Make room
      when: __etcd_upgrading is not defined
      block:
        - name: backup | Take the lock
          ansible.builtin.import_tasks: take_lock.yml

        - name: backup | Defragment the databases
          flotilla.cluster.etcd_maintenance:
            defragment: true
          when: __etcd_locked.left_alone is defined
          # it is refused while a member is down, which is when a backup counts most
          failed_when: false

        - name: backup | Release the lock
          ansible.builtin.import_tasks: release_lock.yml
