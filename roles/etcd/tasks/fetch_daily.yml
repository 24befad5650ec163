---
- name: fetch_daily | Find a daily snapshot that the controller lacks
  flotilla.cluster.decision:
    about: etcd_daily
    given:
      here: "{{ '.' | realpath }}"
  register: __etcd_backup
  run_once: true

- name: fetch_daily | Fetch it
  when: __etcd_backup.name != ''
  run_once: true
  block:
    - name: fetch_daily | Copy it from its member
      ansible.builtin.import_tasks: copy_out.yml
      delegate_to: "{{ __etcd_backup.host or inventory_hostname }}"
  rescue:
    - name: fetch_daily | Fail without a new copy
      ansible.builtin.fail:
        msg: >-
          The hosts are set up, but {{ __etcd_backup.path }} of {{ __etcd_backup.host }} was not fetched:
          {{ ansible_failed_result.msg | default('see above') }}. Make room in {{ __etcd_backup.fetch_to }}, or set
          etcd_backup_fetch_to to another folder, or to "" for none.
