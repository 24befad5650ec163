---
# Discovery protocol: v2 is for members up to etcd 3.6, v3 for those from 3.6 on.
discovery_protocol: v2

# IP address at which members reach the service.
discovery_address:

# Port of the service.
discovery_port: 8087

# Port on 127.0.0.1 of the etcd behind a v2 service.
discovery_store_port: 8088

# Port on 127.0.0.1 that the etcd behind the service needs and nobody uses.
discovery_peer_port: 8089

# Folder of the tokens on the host.
discovery_data_dir: /var/lib/flotilla/discovery

# Folder of keys and certificates on the host, as role pki fills it. Needed for v3.
discovery_pki_directory: "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}"

# Packages of the distribution. They are installed when missing.
discovery_packages: "{{ ['etcd-server', 'python3-requests'] + (['etcd-discovery'] if discovery_protocol == 'v2' else []) }}"

# Seconds that the service may take to start and to answer.
discovery_ready_timeout: 60
