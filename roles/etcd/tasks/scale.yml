---
# Makes the members those of the inventory: hosts that are no members join one by one, members that are no hosts of the
# group leave if they are named.
- name: scale | Inspect all hosts
  ansible.builtin.include_tasks: whole.yml

- name: scale | Change the members
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
  vars:
    __etcd_stopping: "{{ __etcd_reached.results | selectattr('ping', 'defined') | map(attribute='item') }}"
  block:
    - name: scale | Inspect the cluster
      flotilla.cluster.etcd_cluster_info:
      register: __etcd_now
      run_once: true

    - name: scale | Plan which members join and leave
      flotilla.cluster.decision:
        about: etcd_scale
        given:
          members: "{{ __etcd_plan.members }}"
          running: "{{ __etcd_now.members }}"
      register: __etcd_scaled
      run_once: true

    # Nobody joins while one is missing.
    - name: scale | Remove an unreachable member
      flotilla.cluster.etcd_member:
        name: "{{ item }}"
        state: absent
      loop: "{{ __etcd_scaled.first }}"
      run_once: true

    # They are not in the play, which has given the others new rules.
    - name: scale | Let the new hosts through the firewall of members that leave
      ansible.builtin.command:
        argv: "{{ item.argv }}"
      delegate_to: "{{ item.host }}"
      loop: "{{ __etcd_scaled.admit }}"
      loop_control:
        label: "{{ item.host }}"
      register: __etcd_admitted
      changed_when: __etcd_admitted.rc | default(1) == 0
      # one without rules lets them in as it is
      failed_when: false
      ignore_unreachable: true
      run_once: true

    - name: scale | Join the next host
      ansible.builtin.include_tasks: join.yml
      loop: "{{ __etcd_scaled.join }}"
      loop_control:
        loop_var: __etcd_joiner
      when: not ansible_check_mode

    # After the others have come, so that there are never fewer than needed.
    - name: scale | Remove a member
      flotilla.cluster.etcd_member:
        name: "{{ item }}"
        state: absent
      loop: "{{ __etcd_scaled.remove }}"
      run_once: true

    - name: scale | Find the removed hosts that are reachable
      ansible.builtin.ping:
      delegate_to: "{{ item }}"
      loop: "{{ __etcd_scaled.stop }}"
      register: __etcd_reached
      run_once: true
      # one that is gone has nothing to stop
      ignore_unreachable: true
      ignore_errors: true

    # It has ended by itself; it is kept from trying again, and its data from ever being taken for a member's.
    - name: scale | Stop etcd on removed hosts, and remove their signing keys
      flotilla.cluster.host_service:
        services: "{{ __etcd_scaled.services }}"
      delegate_to: "{{ item }}"
      loop: "{{ __etcd_stopping }}"
      run_once: true
      when: not ansible_check_mode

    - name: scale | Move the removed member's data aside
      ansible.builtin.command:
        argv: [mv, --no-target-directory, "{{ etcd_data_dir }}/member", "{{ etcd_data_dir }}/member.removed-{{ now(true, __etcd_time_format) }}"]
        removes: "{{ etcd_data_dir }}/member"
      delegate_to: "{{ item }}"
      loop: "{{ __etcd_stopping }}"
      run_once: true
      when: not ansible_check_mode

    - name: scale | Show what would be done
      ansible.builtin.debug:
        msg: "{{ __etcd_scaled.join | join(', ') }} would join."
      changed_when: true
      when:
        - ansible_check_mode
        - __etcd_scaled.join | length > 0
      run_once: true

    - name: scale | Wait for the whole cluster
      flotilla.cluster.etcd_cluster_info:
        members: "{{ __etcd_access.names }}"
        wait: true
      run_once: true
      when: not ansible_check_mode

# Endpoints and whatever else changed with the members, restarted one at a time.
- name: scale | Configure and run the members
  ansible.builtin.include_tasks: main.yml
  when: not ansible_check_mode
