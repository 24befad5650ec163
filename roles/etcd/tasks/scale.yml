---
# Makes the members those of the inventory: hosts that are no members join one by one, members that are no hosts of the
# group leave if they are named.
- name: scale | Inspect all hosts
  ansible.builtin.include_tasks: require_all.yml

- name: scale | Change the members
  module_defaults:
    group/flotilla.cluster.etcd: "{{ __etcd_access.patient }}"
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
      ansible.builtin.include_tasks: admit.yml
      loop: "{{ __etcd_scaled.admit }}"
      loop_control:
        loop_var: __etcd_admission
        label: "{{ __etcd_admission.host }}"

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

    - name: scale | Stop etcd on removed hosts
      ansible.builtin.include_tasks: stop_removed.yml
      loop: "{{ __etcd_scaled.stop }}"
      loop_control:
        loop_var: __etcd_removed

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
