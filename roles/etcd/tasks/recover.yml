---
# The majority is gone for good: one survivor becomes a cluster of one, the others join it anew.
- name: recover | Look at all hosts
  ansible.builtin.include_tasks: whole.yml

- name: recover | Recover
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  block:
    - name: recover | Look at the cluster, and at what each host has
      flotilla.cluster.etcd_cluster_info:
        data_dir: "{{ etcd_data_dir }}"
        timeout: 15
      register: __etcd_seen

    - name: recover | Refuse where a majority is left, the survivor has nothing, or nobody has confirmed
      flotilla.cluster.decision:
        about: etcd_recover
        gather: [__etcd_seen]
      register: __etcd_recovery
      run_once: true

    - name: recover | Make the survivor a cluster of its own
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
        - name: recover | Stop what is left on the others
          flotilla.cluster.host_service:
            services: [{name: etcd.service, state: stopped, enabled: false}]
          when: inventory_hostname != etcd_recover_survivor

        - name: recover | Copy the survivor's data first
          ansible.builtin.command:
            argv: [cp, --archive, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.before-recovery-{{ now(true, __etcd_time_format) }}"]
          changed_when: true
          when: inventory_hostname == etcd_recover_survivor

        # From here on there is no other majority that could come back.
        - name: recover | Note that the survivor is the one to go on with
          ansible.builtin.copy:
            dest: "{{ __etcd_plan.unfinished_file }}"
            content: "{{ __etcd_recovery.marker }}\n"
            owner: root
            group: root
            mode: "0644"
          when: inventory_hostname == etcd_recover_survivor

        - name: recover | Keep the data of the others beside
          ansible.builtin.command:
            argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.lost-{{ now(true, __etcd_time_format) }}"]
            removes: "{{ etcd_data_dir }}/member"
          when: inventory_hostname != etcd_recover_survivor

        - name: recover | Start it as a cluster of one
          flotilla.cluster.host_service:
            services: ["{{ __etcd_plan.service | combine(__etcd_recovery.alone, list_merge='append') }}"]
          when: inventory_hostname == etcd_recover_survivor

        - name: recover | Wait until it leads
          flotilla.cluster.etcd_cluster_info:
            endpoints: ["{{ 'https://' ~ __etcd_plan.by_host[inventory_hostname].url_host ~ ':' ~ etcd_client_port }}"]
            members: ["{{ etcd_name }}"]
            wait: true
          when: inventory_hostname == etcd_recover_survivor

    # The machine may have another address by now, at which those that join look for it.
    - name: recover | Have it reached where the inventory says
      flotilla.cluster.etcd_member:
        name: "{{ __etcd_plan.by_host[etcd_recover_survivor].name }}"
        peer_urls: ["{{ __etcd_plan.by_host[etcd_recover_survivor].peer_url }}"]
      run_once: true
      when: not ansible_check_mode

    - name: recover | Look at what it leads
      flotilla.cluster.etcd_cluster_info:
      register: __etcd_now
      run_once: true

    - name: recover | See who has to join it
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

    - name: recover | Note that all have joined
      ansible.builtin.file:
        path: "{{ __etcd_plan.unfinished_file }}"
        state: absent
