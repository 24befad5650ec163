---
# The package has started an HAProxy with nothing to do. The cluster's proxies have their own units.
- name: haproxy | Stop the service of the new package
  ansible.builtin.systemd_service:
    name: haproxy.service
    state: stopped
    enabled: false
  when: not ansible_check_mode
