---
- name: Bring up the cluster
  ansible.builtin.import_playbook: flotilla.cluster.site

- name: Deploy the shop
  hosts: machines
  gather_facts: false
  roles:
    - role: flotilla.cluster.service
      vars:
        service_compose: ["{{ playbook_dir }}/shop/compose.yaml"]
        service_compose_variables:
          SHOP_PASSWORD: "{{ shop_password }}"
