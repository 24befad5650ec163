---
# A host of the group has lost its data, or is a new one under an old name.
- name: replace | Inspect all hosts
  ansible.builtin.include_tasks: require_all.yml

- name: replace | Replace the etcd member
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: replace | Inspect the cluster and the host's data
      flotilla.cluster.etcd_cluster_info:
        data_dir: "{{ etcd_data_dir }}"
        bootstrap_file: "{{ __etcd_plan.bootstrap_file }}"
        timeout: 15
      register: __etcd_seen

    - name: replace | Plan the replacement, or fail if there is nothing to replace
      flotilla.cluster.decision:
        about: etcd_replace
        gather: [__etcd_seen]
        given:
          members: "{{ __etcd_plan.by_host }}"
      register: __etcd_replacement
      run_once: true

    # It has all data, and only its address is another one.
    - name: replace | Move a healthy member to a new address
      when: __etcd_replacement.moves
      block:
        - name: replace | Update the member's peer address
          flotilla.cluster.etcd_member:
            id: "{{ __etcd_replacement.old_id }}"
            peer_urls: ["{{ __etcd_plan.by_host[etcd_replace_host].peer_url }}"]
          run_once: true

        - name: replace | Run the member at its new address
          ansible.builtin.include_tasks: start.yml
          when:
            - inventory_hostname == etcd_replace_host
            - not ansible_check_mode

    - name: replace | Create a new member
      when: not __etcd_replacement.moves
      block:
        - name: replace | Remove the old member
          flotilla.cluster.etcd_member:
            id: "{{ __etcd_replacement.old_id }}"
            state: absent
          when: __etcd_replacement.removes
          run_once: true

        - name: replace | Move the old member's data aside
          when:
            - inventory_hostname == etcd_replace_host
            - __etcd_replacement.sets_aside
            - not ansible_check_mode
          block:
            - name: replace | Stop etcd on the host
              ansible.builtin.systemd_service:
                name: etcd.service
                state: stopped

            - name: replace | Move the data
              ansible.builtin.command:
                argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.replaced-{{ now(true, __etcd_time_format) }}"]
                removes: "{{ etcd_data_dir }}/member"

        - name: replace | Join the new member
          ansible.builtin.include_tasks: join.yml
          vars:
            __etcd_joiner: "{{ etcd_replace_host }}"
          when: not ansible_check_mode
