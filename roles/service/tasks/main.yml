---
# Units belong to the whole fleet: one host deploys for all, the first if it can.
- name: Read the deployed units
  flotilla.cluster.fleet_unit_info:
    fields: [content, desired_state, reason]
  register: __service_stored
  run_once: true
  ignore_unreachable: true
  ignore_errors: true # noqa: ignore-errors another host is asked then

- name: Fall back to another host
  ansible.builtin.include_tasks: delegate.yml
  run_once: true
  when: __service_stored.units is undefined

- name: Read compose files
  ansible.builtin.include_tasks: compose.yml
  when: service_compose | length > 0

- name: Plan the deployment
  ansible.builtin.import_tasks: decide.yml

- name: Check the machines, install programs, store files
  ansible.builtin.include_tasks: prepare.yml
  when: __service_plan.prepare

- name: Deploy
  run_once: true
  delegate_to: "{{ __service_delegate | default(inventory_hostname) }}"
  block:
    # Neither a condition nor a result that is kept: with hundreds of units each of them costs as much as the rest.
    - name: Submit the units and wait until they are up
      flotilla.cluster.fleet_unit:
        units: "{{ __service_plan.units }}"
        # a machine that is away is no reason to roll the other replicas back
        allow_downtime: true
        timeout: "{{ __service_plan.timeout }}"
  rescue:
    # Without a failed task the deploying host was lost. fleet goes on with what it was told.
    - name: Roll back
      flotilla.cluster.fleet_unit:
        units: "{{ __service_plan.back }}"
        allow_downtime: true
        timeout: "{{ __service_plan.timeout }}"
      register: __service_returned
      # the reason for all of this is told below
      failed_when: false
      when:
        - service_rollback | bool
        - not ansible_check_mode
        - ansible_failed_task is defined
        - ansible_failed_task.action == 'flotilla.cluster.fleet_unit'
        - __service_plan.back | length > 0

    - name: Remove the certificates of hosts that were rolled back
      flotilla.cluster.fleet_file:
        remove: "{{ __service_plan.certificates.new }}"
      # the play fails in the next task
      failed_when: false
      when:
        - __service_returned.units is defined
        - __service_plan.certificates.new | length > 0

    - name: Report the failure
      ansible.builtin.fail:
        msg: |-
          {% for line in __service_lines[:1] + __service_lines[1:][-3:] %}
          {{ line }}
          {% endfor %}
          {% if __service_returned.units is defined %}
          The units were rolled back.
          {% elif __service_returned.msg is defined %}
          The rollback failed: {{ __service_returned.msg }}
          {% endif %}
      vars:
        # all of it stands above
        __service_lines: "{{ (ansible_failed_result.msg | default(__service_lost)).splitlines() }}"
        __service_lost: "Lost the connection to the host that ran the deployment. Run this again to continue from another host."
  always:
    # of the version before, or of the one that was taken back
    - name: Remove files that no unit needs any more
      flotilla.cluster.fleet_file:
        remove_unused: "{{ item }}"
      loop: "{{ __service_plan.file_groups }}"
      changed_when: false

- name: Replace certificates, and restart replicas with new environment files
  ansible.builtin.include_tasks: finish.yml
  when: __service_plan.finish

# Without a rollback: these units were down before, and all others have the new version.
- name: Require that units which were waiting for a machine are up
  flotilla.cluster.fleet_unit:
    units: "{{ __service_plan.unplaced }}"
    timeout: "{{ __service_plan.timeout }}"
  run_once: true
  delegate_to: "{{ __service_delegate | default(inventory_hostname) }}"
  when:
    - __service_plan.unplaced | length > 0
    - not ansible_check_mode

- name: Show the services' addresses
  ansible.builtin.debug:
    msg: "{{ __service_plan.report + __service_absent }}"
  run_once: true
  when:
    - (__service_plan.report + __service_absent) | length > 0
    - not ansible_check_mode
  vars:
    __service_absent: "{{ ansible_play_hosts_all | difference(ansible_play_hosts) | map('regex_replace', '$', __service_lacks) }}"
    __service_lacks: " did not answer: run this again when it is back, as it may lack images or programs"
