---
# A registry with TLS and a password that all machines know: ansible-playbook examples/services/registry.yml -e registry_password=...
- name: Run a registry
  hosts: machines[0]
  gather_facts: false
  vars:
    pki_host_directory: /etc/flotilla/registry
    pki_authorities: [registry-ca]
    pki_certificates: [{name: registry, authority: registry-ca, common_name: registry, usages: [serverAuth], owner: docker-registry, group: docker-registry}]
    registry_file: "{{ pki_host_directory }}/registry"
    registry_users: "robot:{{ registry_password | password_hash('bcrypt', salt=(inventory_hostname | hash('sha256'))[:21] ~ 'e') }}\n"
    registry_config:
      version: 0.1
      storage: {filesystem: {rootdirectory: /var/lib/docker-registry}}
      http: {addr: "{{ ansible_host }}:5000", tls: {certificate: "{{ registry_file }}.crt", key: "{{ registry_file }}.key"}}
      auth: {htpasswd: {realm: registry, path: "{{ registry_file }}.users"}}
    pki_extra_certificates: []
  tasks:
    - name: Install it
      ansible.builtin.apt: {name: docker-registry, policy_rc_d: 101}
    - name: Make its certificate
      ansible.builtin.include_role: {name: flotilla.cluster.pki}
    - name: Keep the package's own service from starting
      ansible.builtin.systemd_service: {name: docker-registry.service, state: stopped, enabled: false}
    - name: Write its users
      ansible.builtin.copy: {dest: "{{ registry_file }}.users", content: "{{ registry_users }}", owner: docker-registry, mode: "0400"}
      no_log: true
    - name: Write its configuration
      ansible.builtin.copy: {dest: "{{ registry_file }}.yml", content: "{{ registry_config | to_nice_yaml }}", mode: "0644"}
    - name: Let fleet run it where its data are
      flotilla.cluster.fleet_unit: {name: registry.service, content: "{{ lookup('ansible.builtin.template', 'registry.service.j2') }}"}
- name: Let all machines know it (site.yml forgets it again when the inventory has a docker_registries without it)
  hosts: machines
  gather_facts: false
  roles: [{role: flotilla.cluster.docker, docker_registries: "{{ hostvars[inventory_hostname].docker_registries | default([]) + [registry] }}"}]
  vars:
    registry_ca: "{{ lookup('ansible.builtin.file', pki_directory | default(inventory_dir ~ '/.pki/flotilla') ~ '/registry-ca.crt') }}"
    registry: {name: "{{ hostvars[groups.machines[0]].ansible_host }}:5000", username: robot, password: "{{ registry_password }}", ca: "{{ registry_ca }}"}
