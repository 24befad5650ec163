---
# Every module that takes secrets inside of larger values, where it works and where it fails. {{ canary }} is in all of them.
- name: Handle secrets
  hosts: all
  gather_facts: false
  vars:
    canary: "{{ lookup('ansible.builtin.env', 'CANARY') }}"
    unit: |
      [Service]
      Type=oneshot
      EnvironmentFile=/etc/site.env
      ExecStart=sh -c 'echo refused: $TOKEN; exit 1'
  tasks:
    - name: Run a service that logs a line of its sensitive file and fails
      flotilla.cluster.host_service:
        name: site.service
        files:
          - {path: /etc/systemd/system/site.service, content: "{{ unit }}"}
          - {path: /etc/site.env, content: "TOKEN={{ canary }}-of-the-site-service\n", mode: "0600", sensitive: true}
      register: service
      failed_when: service is not failed or 'refused' not in service.journal | join

    - name: Apply a description with a password, a private file, and a unit that fails
      flotilla.cluster.cloud_config_apply:
        config:
          users: [{name: site, passwd: "$6$salt${{ canary }}"}]
          write_files: [{path: /etc/site.key, permissions: "0600", content: "{{ canary }}\nof the site\n"}]
          coreos: {units: [{name: site.service, command: start, content: "{{ unit }}"}]}
      register: applied
      failed_when: applied is not failed or 'site.service' not in applied.msg

    - name: Render that description
      flotilla.cluster.cloud_config:
        config: {users: [{name: site, passwd: "$6$salt${{ canary }}"}]}
        secret_files: [{path: /etc/site.key, content: "{{ canary }}\nof the site\n"}]
        format: cloud-init
        allow_secrets: true
        dest: "{{ lookup('ansible.builtin.env', 'RENDERED') }}"
      delegate_to: localhost
      vars:
        ansible_connection: flotilla.cluster.controller

    - name: Work with etcd
      module_defaults:
        group/flotilla.cluster.etcd:
          username: root
          password: "{{ lookup('flotilla.cluster.secret', 'etcd-users/root') }}"
      block:
        - name: Write a secret value
          flotilla.cluster.etcd_kv:
            keys: {/site/password: "{{ canary }}"}
            sensitive: true

        - name: Write a value that many texts hold
          flotilla.cluster.etcd_kv:
            keys: {/site/workers: 4}

        - name: Make a user with a password that is not written as it is in a log
          flotilla.cluster.etcd_auth:
            users:
              - {name: root, password: "{{ lookup('flotilla.cluster.secret', 'etcd-users/root') }}"}
              - {name: site, roles: [], password: "{{ canary }}'s \"quoted\" \\ word"}

        - name: Give it another one
          flotilla.cluster.etcd_auth:
            users:
              - {name: site, password: "{{ canary }}'s \"other\" \\ word", update_password: always}

    - name: Say 4 words that are no secret
      ansible.builtin.debug:
        msg: /etc/systemd/system/site.service of root has mode 0644
