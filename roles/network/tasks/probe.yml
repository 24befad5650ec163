---
- name: probe | Listen at the tunnels' port, on machines that are new to the network
  flotilla.cluster.network_probe:
    listen: "{{ __flotilla_plan.hosts[inventory_hostname].network.probe.listen }}"
    seconds: "{{ 30 + ansible_play_hosts | length }}"
  when: __flotilla_plan.hosts[inventory_hostname].network.probe.listen > 0

- name: probe | Require that all machines reach that port
  flotilla.cluster.network_probe:
    targets: "{{ __flotilla_plan.hosts[inventory_hostname].network.probe.targets }}"
  any_errors_fatal: true
