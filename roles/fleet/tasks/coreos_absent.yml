---
# Takes back what coreos.yml provides, without fleet_coreos_compat and on a reset. The user core and its home stay, as units
# may have left data there, but it leaves docker's group.
- name: coreos_absent | Remove commands and units
  flotilla.cluster.host_service:
    services: ["{{ __fleet_plan.coreos_removed }}"]

- name: coreos_absent | Restore the distribution's etcdctl
  ansible.builtin.command:
    argv: [dpkg-divert, --local, --rename, --remove, /usr/bin/etcdctl]
  register: __fleet_coreos_undiverted
  changed_when: __fleet_coreos_undiverted.stdout is match('Removing')

- name: coreos_absent | Restore the environment of units
  ansible.builtin.blockinfile:
    path: /etc/environment
    create: true
    owner: root
    group: root
    mode: "0644"
    marker: "# {mark} of what fleet_coreos_compat adds"
    state: absent
