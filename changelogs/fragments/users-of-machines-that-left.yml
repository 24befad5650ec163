---
security_fixes:
  - playbooks site.yml and revoke.yml - with more hosts than Ansible has forks, a machine that had left kept its user in etcd.
removed_features:
  - role fleet - ``fleet_source`` takes no ``release`` any more. Leave it out.
