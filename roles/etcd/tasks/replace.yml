---
# A host of the group has lost its data, or is a new one under an old name.
- name: replace | Look at all hosts
  ansible.builtin.include_tasks: whole.yml

- name: replace | Put another member in its place
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: replace | Look at the cluster, and at what the host has
      flotilla.cluster.etcd_cluster_info:
        data_dir: "{{ etcd_data_dir }}"
        bootstrap_file: "{{ __etcd_plan.bootstrap_file }}"
        timeout: 15
      register: __etcd_seen

    - name: replace | Decide what becomes of the old member, or refuse where nothing is to be replaced
      flotilla.cluster.decision:
        about: etcd_replace
        gather: [__etcd_seen]
        given:
          members: "{{ __etcd_plan.by_host }}"
      register: __etcd_replacement
      run_once: true

    # It has all data, and only its address is another one.
    - name: replace | Move a member that works
      when: __etcd_replacement.moves
      block:
        - name: replace | Tell the others its address
          flotilla.cluster.etcd_member:
            id: "{{ __etcd_replacement.old_id }}"
            peer_urls: ["{{ __etcd_plan.by_host[etcd_replace_host].peer_url }}"]
          run_once: true

        - name: replace | Run it there
          ansible.builtin.include_tasks: start.yml
          when:
            - inventory_hostname == etcd_replace_host
            - not ansible_check_mode

    - name: replace | Make a new member
      when: not __etcd_replacement.moves
      block:
        - name: replace | Remove the old member
          flotilla.cluster.etcd_member:
            id: "{{ __etcd_replacement.old_id }}"
            state: absent
          when: __etcd_replacement.removes
          run_once: true

        - name: replace | Keep what the host has of the old member beside
          when:
            - inventory_hostname == etcd_replace_host
            - __etcd_replacement.sets_aside
            - not ansible_check_mode
          block:
            - name: replace | Stop its etcd
              ansible.builtin.systemd_service:
                name: etcd.service
                state: stopped

            - name: replace | Move its data
              ansible.builtin.command:
                argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.replaced-{{ now(true, __etcd_time_format) }}"]
                removes: "{{ etcd_data_dir }}/member"

        - name: replace | Join the new member
          ansible.builtin.include_tasks: join.yml
          vars:
            __etcd_joiner: "{{ etcd_replace_host }}"
          when: not ansible_check_mode
