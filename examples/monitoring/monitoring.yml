---
# Prometheus for the whole cluster: it watches fleet on every machine, and alerts.yml says when somebody is told.
# Every machine needs an address for fleet's API, and a certificate with which Prometheus may read there. In group_vars/all.yml:
#   fleet_listen: "{{ ansible_host }}:49153"
#   pki_extra_certificates:
#     - {name: prometheus, authority: fleet-api-ca, common_name: prometheus, organizations: ["fleet:view"], owner: nobody, group: nogroup}
# Then:
#   ansible-playbook -i INVENTORY flotilla.cluster.site
#   ansible-playbook -i INVENTORY examples/monitoring/monitoring.yml
# Any machine answers at port 9090. Import dashboard.json in Grafana, with this Prometheus as its source.
- name: Deploy Prometheus
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_application: monitoring
        service_list:
          - name: prometheus
            image: prom/prometheus:v3.5.0
            command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus]
            announce: 9090
            # It has to report the loss of its own machine too, so it starts on another one, without its history.
            constraints: {sticky: false}
            # the whole folder, as a renewed certificate is another file; the keys of others are for root alone
            volumes:
              - prometheus:/prometheus
              - "{{ pki_host_directory | default(lookup('flotilla.cluster.default_pki_directory')) }}:/pki:ro"
            files:
              - {path: /etc/prometheus/prometheus.yml, content: "{{ lookup('template', 'prometheus.yml.j2') }}"}
              - {path: /etc/prometheus/alerts.yml, content: "{{ lookup('file', 'alerts.yml') }}"}
            health: {command: "wget -q -O /dev/null http://127.0.0.1:9090/-/ready"}
        service_proxies:
          - name: prometheus-proxy
            listen: [{service: prometheus, port: 9090}]
