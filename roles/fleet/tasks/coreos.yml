---
# What old unit files expect of a CoreOS machine.
- name: coreos | Divert the distribution's etcdctl
  ansible.builtin.command:
    argv: [dpkg-divert, --local, --rename, --divert, /usr/bin/etcdctl.distrib, --add, /usr/bin/etcdctl]
  register: __fleet_coreos_diverted
  changed_when: __fleet_coreos_diverted.stdout is match('Adding')

- name: coreos | Install a user, commands and units
  flotilla.cluster.host_service:
    services: ["{{ __fleet_plan.coreos }}"]

- name: coreos | Export the machine's address to units
  ansible.builtin.blockinfile:
    path: /etc/environment
    create: true
    owner: root
    group: root
    mode: "0644"
    marker: "# {mark} of what fleet_coreos_compat adds"
    block: |
      COREOS_PRIVATE_IPV4={{ __fleet_plan.public_ip }}
      COREOS_PUBLIC_IPV4={{ __fleet_plan.public_ip }}
