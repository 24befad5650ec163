---
# Discovery protocol: v2 is for members up to etcd 3.6, v3 for those from 3.6 on.
discovery_protocol: v2

# IP address at which members reach the service.
discovery_address:

# Port of the service.
discovery_port: 8087
