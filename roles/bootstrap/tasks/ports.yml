---
# Entry point for roles and plays that have a plan: it stops all hosts if one does not reach a port that it needs.
- name: ports | Try the ports between hosts
  any_errors_fatal: true
  vars:
    __bootstrap_probe: "{{ __flotilla_plan.hosts[inventory_hostname].probe }}"
  block:
    - name: ports | Answer at the ports that no service has yet
      flotilla.cluster.network_probe:
        listen: "{{ __bootstrap_probe.listen }}"
        admit: "{{ __bootstrap_probe.admit }}"
        seconds: "{{ 120 + 3 * ansible_play_hosts | length }}"
      when: __bootstrap_probe.listen | length > 0 or __bootstrap_probe.admit | length > 0

    - name: ports | Try the ports of the other hosts
      flotilla.cluster.network_probe:
        targets: "{{ __bootstrap_probe.targets }}"
      register: __bootstrap_tried

    - name: ports | Free the ports for the services
      flotilla.cluster.network_probe:
        release: "{{ __bootstrap_probe.listen }}"
      when: __bootstrap_probe.listen | length > 0

    - name: ports | Require that all ports are open
      flotilla.cluster.decision:
        about: ports
        gather: [__bootstrap_tried]
        given:
          links: "{{ __flotilla_plan.links }}"
        begun: "{{ __flotilla_plan.begun }}"
      run_once: true
