---
# In /run, so that nothing is left of it after a boot. Not by host_service: the whole service would bring the new version,
# and a part of it would be recorded as a change to somebody else's etcd.
- name: flush_member | Create the folder
  ansible.builtin.file:
    path: "{{ __etcd_flush_file | dirname }}"
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: flush_member | Lower the snapshot count
  ansible.builtin.copy:
    dest: "{{ __etcd_flush_file }}"
    content: |
      [Service]
      Environment=ETCD_SNAPSHOT_COUNT=10
    owner: root
    group: root
    mode: "0644"

- name: flush_member | Restart the member with the lower count
  ansible.builtin.systemd_service:
    name: etcd.service
    state: restarted
    daemon_reload: true

- name: flush_member | Wait for the whole cluster
  flotilla.cluster.etcd_cluster_info:
    members: "{{ __etcd_access.names }}"
    wait: true
    data_dir: "{{ etcd_data_dir }}"
  register: __etcd_flush_from

# More than twelve transactions, each an entry of the log.
- name: flush_member | Write enough entries to trigger a snapshot
  flotilla.cluster.etcd_kv:
    keys: "{{ dict(__etcd_flush_keys | product([now(true, __etcd_time_format)])) }}"
  vars:
    __etcd_flush_keys: >-
      {{ range(1700) | map('string') | map('regex_replace', '^(.*)$', '/flotilla/flush/\1') }}
  diff: false

- name: flush_member | Wait for the snapshot
  flotilla.cluster.etcd_cluster_info:
    data_dir: "{{ etcd_data_dir }}"
  register: __etcd_flush_to
  until: __etcd_flush_to.local.snapshot_index >= __etcd_flush_index | int
  retries: 30
  delay: 1
  vars:
    __etcd_flush_index: >-
      {{ __etcd_flush_from.members | selectattr('name', 'eq', etcd_name) | map(attribute='raft_index') | first }}

- name: flush_member | Remove the written entries
  flotilla.cluster.etcd_kv:
    keys:
      - key: /flotilla/flush/
        prefix: true
        state: absent
  diff: false

- name: flush_member | Restore the snapshot count for the next start
  flotilla.cluster.host_service:
    name: etcd.service
    absent: ["{{ __etcd_flush_file }}"]
    restart: defer
