---
# Makes the whole cluster anew from one snapshot. The data are made beside the old ones while the cluster still runs, so
# that whatever cannot be done is found out before anything stops.
- name: restore | Inspect all hosts
  ansible.builtin.include_tasks: require_all.yml

- name: restore | Plan the restored cluster, and require confirmation
  flotilla.cluster.decision:
    about: etcd_restore
    given:
      members: "{{ __etcd_plan.members }}"
      time: "{{ now(true, __etcd_time_format) }}"
      here: "{{ '.' | realpath }}"
  register: __etcd_new
  run_once: true

- name: restore | Verify the snapshot
  flotilla.cluster.etcd_snapshot:
    path: "{{ __etcd_new.snapshot }}"
    state: verified
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true

- name: restore | Install etcd's programs on all hosts
  ansible.builtin.include_tasks: install.yml

- name: restore | Show what would be done
  ansible.builtin.debug:
    msg: >-
      {{ __etcd_new.snapshot }} is intact. etcd would stop on {{ ansible_play_hosts | join(', ') }}, and start with the data of this
      snapshot. The present data would stay in {{ etcd_data_dir }}.
  changed_when: true
  when: ansible_check_mode
  run_once: true

- name: restore | Prepare the new data
  when: not ansible_check_mode
  block:
    - name: restore | Create folders for the new data
      ansible.builtin.file:
        path: "{{ item }}"
        state: directory
        owner: etcd
        group: etcd
        mode: "0700"
      loop: ["{{ etcd_data_dir }}", "{{ etcd_data_dir }}/.new"]

    - name: restore | Copy the snapshot to all hosts
      ansible.builtin.copy:
        src: "{{ __etcd_new.snapshot }}"
        dest: "{{ etcd_data_dir }}/.new/restore.snapshot"
        owner: root
        group: root
        mode: "0600"

    - name: restore | Remove leftovers of an interrupted run
      ansible.builtin.file:
        path: "{{ etcd_data_dir }}/.new/member"
        state: absent

    - name: restore | Restore each member's data from the snapshot
      flotilla.cluster.etcd_snapshot:
        path: "{{ etcd_data_dir }}/.new/restore.snapshot"
        state: restored
        data_dir: "{{ etcd_data_dir }}/.new"
        name: "{{ etcd_name }}"
        initial_cluster: "{{ __etcd_new.initial_cluster }}"
        token: "{{ __etcd_new.token }}"
        bump_revision: "{{ etcd_restore_bump_revision | default(omit) }}"
        programs: "{{ [__etcd_plan.programs ~ '/etcdutl', __etcd_plan.programs ~ '/etcdctl'] }}"

- name: restore | Switch to the restored data
  when: not ansible_check_mode
  block:
    # Some hosts have old data then, some new ones, and some none: no play may start or form anything of that.
    - name: restore | Record that the switch has started
      ansible.builtin.copy:
        dest: "{{ __etcd_plan.unfinished_file }}"
        content: "etcd_restore.yml\n"
        owner: root
        group: root
        mode: "0644"

    - name: restore | Stop all members
      ansible.builtin.systemd_service:
        name: etcd.service
        state: stopped

    - name: restore | Move the old data aside
      ansible.builtin.command:
        argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.before-{{ __etcd_new.token }}"]
        removes: "{{ etcd_data_dir }}/member"

    - name: restore | Move the restored data into place
      ansible.builtin.command:
        argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/.new/member", "{{ etcd_data_dir }}/member"]
        creates: "{{ etcd_data_dir }}/member"

    - name: restore | Record that the switch has finished
      ansible.builtin.file:
        path: "{{ __etcd_plan.unfinished_file }}"
        state: absent

    # A snapshot has the passwords of its time, and they may have been rotated since.
    - name: restore | Start all members, and give root its present password
      ansible.builtin.include_tasks: start.yml
      vars:
        __etcd_root_password: "{{ __etcd_new.root_password }}"

    - name: restore | Give fleet's users their present passwords
      flotilla.cluster.etcd_auth:
        users: "{{ __etcd_new.users }}"
      module_defaults:
        group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
      run_once: true
      when: __etcd_new.users | length > 0

    - name: restore | Clean up
      ansible.builtin.file:
        path: "{{ etcd_data_dir }}/.new"
        state: absent
