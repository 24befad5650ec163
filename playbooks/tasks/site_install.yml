---
# A release that cannot be had, or is not what it should be, stops the play before any host is changed.
- name: site_install | Fetch the etcd release
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: fetch
    rolespec_validate: false
  when: __site.due.fetch

# So does a discovery token that was given and does not do.
- name: site_install | Check the discovery token
  ansible.builtin.include_role:
    name: flotilla.cluster.etcd
    tasks_from: token_check
    rolespec_validate: false
  when: __site.due.token

- name: site_install | Install packages and set the host name
  ansible.builtin.include_role:
    name: flotilla.cluster.bootstrap
    tasks_from: change
    rolespec_validate: false
  when: __site.due.base

# Units of services may go there, too, as soon as it is a machine of the cluster.
- name: site_install | Install the packages that services need
  ansible.builtin.include_role:
    name: flotilla.cluster.service
    tasks_from: packages
    rolespec_validate: false
  vars:
    service_packages: "{{ __site.service_packages }}"
  when: __site.due.service_packages

# A host that joins needs the members of etcd on the others, which have to let it in.
- name: site_install | Restrict the cluster's ports to its hosts
  ansible.builtin.include_role:
    name: flotilla.cluster.firewall
    tasks_from: load
    rolespec_validate: false
  when: __site.due.firewall

- name: site_install | Install docker from its own repository
  ansible.builtin.include_role:
    name: flotilla.cluster.docker
    tasks_from: repository
    rolespec_validate: false
  when: __site.due.repository

- name: site_install | Create fleet's virtual environment
  ansible.builtin.include_role:
    name: flotilla.cluster.fleet
    tasks_from: venv
    rolespec_validate: false
  when: __site.due.venv
