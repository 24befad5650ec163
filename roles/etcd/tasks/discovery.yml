---
# A cluster is to be formed, and its members are to find each other by a token. A member registers only once with one,
# so a run that was killed in between needs a new token, and members that wait with the old one begin again.
- name: discovery | Store the given token
  ansible.builtin.include_tasks: token_keep.yml
  vars:
    __etcd_token_new: "{{ etcd_discovery_token }}"
  when: etcd_discovery_token != ''
  run_once: true

- name: discovery | Inspect the stored token
  ansible.builtin.include_tasks: token_read.yml
  when: etcd_discovery_token_file is ansible.builtin.exists

- name: discovery | Validate the token, and reject an unusable given one
  flotilla.cluster.decision:
    about: etcd_token
    given:
      token: "{{ __etcd_token_read }}"
      members: "{{ __etcd_plan.members }}"
    refuse: "{{ etcd_discovery_token != '' }}"
  register: __etcd_token_judged
  when: etcd_discovery_token_file is ansible.builtin.exists
  run_once: true

- name: discovery | Fetch a new token
  ansible.builtin.include_tasks: token.yml
  when:
    - etcd_discovery_token == ''
    - etcd_discovery_token_file is not ansible.builtin.exists or __etcd_token_judged.problems | length > 0
  run_once: true

- name: discovery | Stop members that wait with another token
  when:
    - __etcd_plan.again
    - not ansible_check_mode
  block:
    - name: discovery | Stop the waiting member
      ansible.builtin.systemd_service:
        name: etcd.service
        state: stopped

    # It has no log yet, so it has never been a member of anything.
    - name: discovery | Remove the waiting member's data
      ansible.builtin.file:
        path: "{{ etcd_data_dir }}/member"
        state: absent

- name: discovery | Add the token to the bootstrap settings
  ansible.builtin.include_tasks: decide.yml
