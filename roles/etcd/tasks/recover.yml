---
# The majority is gone for good: one survivor becomes a cluster of one, the others join it anew.
- name: recover | Inspect all hosts
  ansible.builtin.include_tasks: require_all.yml

- name: recover | Recover
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: recover | Inspect the cluster and each host's data
      flotilla.cluster.etcd_cluster_info:
        data_dir: "{{ etcd_data_dir }}"
        timeout: 15
      register: __etcd_seen

    - name: recover | Require lost quorum, a survivor with data, and confirmation
      flotilla.cluster.decision:
        about: etcd_recover
        gather: [__etcd_seen]
      register: __etcd_recovery
      run_once: true

    - name: recover | Force a new cluster on the survivor
      when:
        - not __etcd_recovery.resumes
        - not ansible_check_mode
      block:
        - name: recover | Stop the survivor
          ansible.builtin.systemd_service:
            name: etcd.service
            state: stopped
          when: inventory_hostname == etcd_recover_survivor

        # Machines that were made anew have no etcd yet.
        - name: recover | Stop etcd on the other hosts
          flotilla.cluster.host_service:
            services: [{name: etcd.service, state: stopped, enabled: false}]
          when: inventory_hostname != etcd_recover_survivor

        - name: recover | Back up the survivor's data
          ansible.builtin.command:
            argv: [cp, --archive, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.before-recovery-{{ now(true, __etcd_time_format) }}"]
          changed_when: true
          when: inventory_hostname == etcd_recover_survivor

        # From here on there is no other majority that could come back.
        - name: recover | Record the chosen survivor
          ansible.builtin.copy:
            dest: "{{ __etcd_plan.unfinished_file }}"
            content: "{{ __etcd_recovery.marker }}\n"
            owner: root
            group: root
            mode: "0644"
          when: inventory_hostname == etcd_recover_survivor

        - name: recover | Move the other members' data aside
          ansible.builtin.command:
            argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.lost-{{ now(true, __etcd_time_format) }}"]
            removes: "{{ etcd_data_dir }}/member"
          when: inventory_hostname != etcd_recover_survivor

        - name: recover | Start the survivor as a cluster of one
          flotilla.cluster.host_service:
            services: ["{{ __etcd_plan.service | combine(__etcd_recovery.alone, list_merge='append') }}"]
          when: inventory_hostname == etcd_recover_survivor

        - name: recover | Wait until the survivor is leader
          flotilla.cluster.etcd_cluster_info:
            endpoints: ["{{ 'https://' ~ __etcd_plan.by_host[inventory_hostname].url_host ~ ':' ~ etcd_client_port }}"]
            members: ["{{ etcd_name }}"]
            wait: true
          when: inventory_hostname == etcd_recover_survivor

    # The machine may have another address by now, at which those that join look for it.
    - name: recover | Set the survivor's peer address from the inventory
      flotilla.cluster.etcd_member:
        name: "{{ __etcd_plan.by_host[etcd_recover_survivor].name }}"
        peer_urls: ["{{ __etcd_plan.by_host[etcd_recover_survivor].peer_url }}"]
      run_once: true
      when: not ansible_check_mode

    - name: recover | Inspect the recovered cluster
      flotilla.cluster.etcd_cluster_info:
      register: __etcd_now
      run_once: true

    - name: recover | Find the members that must join
      flotilla.cluster.decision:
        about: etcd_scale
        given:
          members: "{{ __etcd_plan.members }}"
          running: "{{ __etcd_now.members }}"
        refuse: false
      register: __etcd_scaled
      run_once: true

    - name: recover | Join the next host
      ansible.builtin.include_tasks: join.yml
      loop: "{{ __etcd_scaled.join }}"
      loop_control:
        loop_var: __etcd_joiner
      when: not ansible_check_mode

    - name: recover | Record that all members have joined
      ansible.builtin.file:
        path: "{{ __etcd_plan.unfinished_file }}"
        state: absent
