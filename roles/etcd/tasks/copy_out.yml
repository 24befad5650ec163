---
# Copies the snapshot that __etcd_backup names from the host that these tasks are delegated to. They change no host.
- name: copy_out | Keep a copy on the controller
  vars:
    __etcd_partial: "{{ __etcd_backup.fetch_to }}/.{{ etcd_token }}.part"
  block:
    # A snapshot holds secrets. fetch makes a new file readable by all, but keeps the mode of one that exists.
    - name: copy_out | Create a private file on the controller
      ansible.builtin.command:
        argv: [sh, -c, 'umask 077 && mkdir -p "${0%/*}" && rm -f "$0" && : > "$0"', "{{ __etcd_partial }}"]
      changed_when: false
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller

    - name: copy_out | Copy the snapshot to the controller
      ansible.builtin.fetch:
        src: "{{ __etcd_backup.path }}"
        dest: "{{ __etcd_partial }}"
        flat: true
      changed_when: false

    - name: copy_out | Give the complete copy its name
      ansible.builtin.command:
        argv: [mv, "{{ __etcd_partial }}", "{{ __etcd_backup.fetch_to }}/{{ __etcd_backup.name }}"]
      changed_when: false
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller

    - name: copy_out | Verify the copy, and remove the oldest copies
      flotilla.cluster.etcd_snapshot:
        path: "{{ __etcd_backup.fetch_to }}/{{ __etcd_backup.name }}"
        state: verified
        keep: "{{ etcd_backup_fetch_keep | int or omit }}"
        # the folder may hold more than this cluster's
        keep_patterns: ["{{ etcd_token }}-*.snapshot", before-*.snapshot]
      changed_when: false
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller
