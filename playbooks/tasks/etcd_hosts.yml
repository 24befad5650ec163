---
# For plays in which hosts join etcd: new machines get packages, keys and certificates first, and the members let them in,
# as site.yml would do it.
- name: etcd_hosts | Install the bundle on hosts without packages
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: bundle
    rolespec_validate: false
  when: bootstrap_bundle | default('') != ''

- name: etcd_hosts | Inspect the hosts and plan the cluster
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: check
    rolespec_validate: false
  vars:
    __flotilla_roles: [bootstrap, pki, etcd, firewall]

- name: etcd_hosts | Check that the hosts reach one another
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: ports
    rolespec_validate: false
  when: "'ports' in __flotilla_plan.hosts[inventory_hostname].due"

- name: etcd_hosts | Install packages and set host names
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false

- name: etcd_hosts | Restrict the cluster's ports to its hosts
  ansible.builtin.include_role:
    name: flotilla.cluster.firewall
    tasks_from: load
    rolespec_validate: false
  when: "'firewall' in __flotilla_plan.hosts[inventory_hostname].due"

- name: etcd_hosts | Create keys and certificates
  ansible.builtin.include_role:
    name: flotilla.cluster.pki
    rolespec_validate: false
