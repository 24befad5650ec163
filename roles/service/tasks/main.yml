---
# Units belong to the whole fleet: one host speaks for all, the first if it can.
- name: Ask fleet what there is
  flotilla.cluster.fleet_unit_info:
    fields: [content, desired_state]
  register: __service_stored
  run_once: true
  ignore_unreachable: true
  ignore_errors: true # noqa: ignore-errors another host is asked then

- name: Have another host speak
  ansible.builtin.include_tasks: speaker.yml
  run_once: true
  when: __service_stored.units is undefined

- name: Read compose files
  ansible.builtin.include_tasks: compose.yml
  when: service_compose | length > 0

# Whoever asks for a part of the plan has all of it made: with hundreds of services and hosts only once for all.
- name: Decide what it takes
  ansible.builtin.set_fact: &decide
    __service_needs: "{{ __service_plan | combine({'units': [], 'back': [], 'files': []}) }}"
  run_once: true

- name: Look for data of services that come for the first time
  ansible.builtin.include_tasks: machines.yml
  when: __service_needs.volumes | length > 0

- name: Decide with what machines have
  ansible.builtin.set_fact: *decide
  run_once: true
  when: __service_needs.volumes | length > 0

- name: Refuse what cannot be deployed
  ansible.builtin.fail:
    msg: |-
      Nothing was changed. This has to be put right first:
      {% for problem in __service_needs.problems %}
      - {{ problem }}
      {% endfor %}
  run_once: true
  when: __service_needs.problems | length > 0

- name: Leave alone what others run under names of services
  ansible.builtin.include_tasks: containers.yml
  when: __service_needs.containers | length > 0

- name: Have the programs on the hosts that services need
  ansible.builtin.include_tasks: packages.yml
  vars:
    service_packages: "{{ __service_needs.packages }}"
  when: __service_needs.packages | length > 0

- name: See that containers can reach others by name
  ansible.builtin.include_tasks: names.yml
  when: __service_needs.names | length > 0

- name: Store passwords and other files
  flotilla.cluster.fleet_file:
    files: "{{ __service_plan.files | rejectattr('name', 'in', __service_needs.certificates.replaced) }}"
  register: __service_files
  run_once: true
  delegate_to: "{{ __service_speaker | default(omit) }}"
  when: __service_needs.with_files

- name: Deploy
  run_once: true
  delegate_to: "{{ __service_speaker | default(inventory_hostname) }}"
  block:
    # Neither a condition nor a result that is kept: with hundreds of units each of them costs as much as the rest.
    - name: Bring the units to fleet and wait until they are up
      flotilla.cluster.fleet_unit:
        units: "{{ __service_plan.units }}"
        timeout: "{{ service_timeout }}"
  rescue:
    # Without a failed task the host was lost that spoke. fleet goes on with what it was told.
    - name: Bring back what there was
      flotilla.cluster.fleet_unit:
        units: "{{ __service_plan.back }}"
        timeout: "{{ service_timeout }}"
      register: __service_returned
      # the reason for all of this is told below
      failed_when: false
      when:
        - service_rollback | bool
        - not ansible_check_mode
        - ansible_failed_task is defined
        - ansible_failed_task.action == 'flotilla.cluster.fleet_unit'
        - __service_plan.back | length > 0

    - name: Remove the certificates of hosts that were taken back
      flotilla.cluster.fleet_file:
        remove: "{{ __service_needs.certificates.new }}"
      failed_when: false
      when:
        - __service_returned.units is defined
        - __service_needs.certificates.new | length > 0

    - name: Tell why
      ansible.builtin.fail:
        msg: |-
          {% for line in __service_said[:1] + __service_said[1:][-3:] %}
          {{ line }}
          {% endfor %}
          {% if __service_returned.units is defined %}
          The units are what they were before.
          {% elif __service_returned.msg is defined %}
          The units could not be brought back to what they were before: {{ __service_returned.msg }}
          {% endif %}
      vars:
        # all of it stands above
        __service_said: "{{ (ansible_failed_result.msg | default(__service_lost)).splitlines() }}"
        __service_lost: "The host that spoke to fleet was lost before all was done. Run this again: another host goes on."
  always:
    # of the version before, or of the one that was taken back
    - name: Remove files that no unit needs any more
      flotilla.cluster.fleet_file:
        remove_unused: "{{ item }}"
      loop: "{{ __service_needs.file_groups | union([__service_group ~ '/'] if __service_needs.with_files else []) }}"
      changed_when: false

# Last, as a certificate has no versions: it is served at once, and the one before is gone.
- name: Replace certificates, and remove those of hosts that are gone
  flotilla.cluster.fleet_file:
    files: "{{ __service_plan.files | selectattr('name', 'in', __service_needs.certificates.replaced) }}"
    remove: "{{ __service_needs.certificates.old }}"
  run_once: true
  delegate_to: "{{ __service_speaker | default(omit) }}"
  when: (__service_needs.certificates.replaced + __service_needs.certificates.old) | length > 0

- name: Have fleet forget which machines have images that were built before
  flotilla.cluster.fleet_machine:
    machine: "{{ item.key }}"
    metadata: "{{ item.value }}"
  loop: "{{ __service_composed.outdated | default({}) | dict2items }}"
  run_once: true
  delegate_to: "{{ __service_speaker | default(omit) }}"
  # of a machine that has gone meanwhile, the next deployment takes them away
  failed_when: false

- name: Have new environment files read
  ansible.builtin.include_tasks: environment.yml
  when: __service_list | map(attribute='environment_files', default=[]) | flatten | length > 0

- name: Tell where services answer
  ansible.builtin.debug:
    msg: "{{ __service_needs.answers + __service_needs.doubts + __service_absent }}"
  run_once: true
  when:
    - (__service_needs.answers + __service_needs.doubts + __service_absent) | length > 0
    - not ansible_check_mode
  vars:
    __service_absent: "{{ ansible_play_hosts_all | difference(ansible_play_hosts) | map('regex_replace', '$', __service_lacks) }}"
    __service_lacks: " did not answer: run this again when it is back, as it may lack images or programs"
