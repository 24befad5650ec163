---
# Entry point for plays on members after which etcd may not know the controller's password for root: __etcd_root_password.
- name: root_password | Give root the controller's password
  flotilla.cluster.etcd_root_password:
    password: "{{ __etcd_root_password }}"
    directory: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}"
    port: "{{ etcd_client_port }}"
    etcdctl: "{{ __etcd_plan.programs }}/etcdctl"
    endpoints: "{{ __etcd_access.login.endpoints }}"
    timeout: "{{ etcd_ready_timeout }}"
  run_once: true
