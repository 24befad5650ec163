---
# A cluster with all that role docker, role firewall and image_load have beside the defaults, and a fourth host with podman,
# which is a stranger to the other three.
platforms:
  - {name: md-01, packages: cached, groups: [machines, cluster]}
  - {name: md-02, packages: cached, groups: [machines, cluster]}
  - {name: md-03, packages: cached, groups: [machines, cluster]}
  - {name: md-04, packages: cached, groups: [stranger]}
provisioner:
  inventory:
    group_vars:
      all:
        # built by make pinned-etcd
        etcd_source: release
        etcd_release_url: ${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz
        etcd_release_sha256: "{{ lookup('ansible.builtin.file', '${MOLECULE_PROJECT_DIRECTORY}/tests/output/etcd.tar.gz.sha256') }}"
        etcd_group: cluster
        fleet_group: cluster
        firewall_ports: [2376, 2379, 2380, 2382]
        # tests/test_docker.py looks for it in all that was printed
        registry_password: canary-0f3b6a1e
      cluster:
        docker_listen: "{{ ansible_host }}:2376"
        docker_bridge_address: 10.201.0.1/24
        docker_address_pools: [{base: 10.200.0.0/16, size: 24}]
        docker_daemon: {storage-driver: overlay2, max-concurrent-downloads: 4, log-opts: {max-size: 5m}}
        # who is to use the port has one of these
        pki_extra_certificates: >-
          {{ [{'name': 'docker-client', 'authority': 'docker-ca', 'common_name': 'docker-client', 'usages': ['clientAuth']}]
          if inventory_hostname == 'md-01' else [] }}
      stranger:
        docker_engine: podman
        docker_packages: [podman, podman-docker, iptables, nftables, busybox-static, runc]
        # what a container without CAP_SYS_RESOURCE, on an overlay, needs
        docker_podman_settings: {containers: {pids_limit: 0}, engine: {runtime: runc}}
        docker_podman_storage: {driver: overlay, graphroot: /var/lib/docker/podman, runroot: /run/containers/storage}
scenario:
  test_sequence:
    - destroy
    - syntax
    - create
    - converge
    - idempotence
    - verify tests
    - destroy
