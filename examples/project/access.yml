---
- name: Say who may do what
  hosts: machines
  gather_facts: false
  tasks:
    - name: Keep the keys, grants and limits
      flotilla.cluster.access:
        keys:
          - {name: production, role: deploy, applications: [shop], expires: "{{ access_expires }}"}
          - {name: previews, role: deploy, applications: [pr-*], expires: "{{ access_expires }}"}
        grants:
          shop: [port=8080]
          pr-*: [clone=staging, host=*.preview.example]
        limits:
          pr-*: {memory: 512m, cpus: 1, replicas: 3, applications: 10}
        directory: "{{ access_directory | default(playbook_dir ~ '/keys') }}"
      run_once: true
