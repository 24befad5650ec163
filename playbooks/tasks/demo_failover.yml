---
- name: demo_failover | Cut the power of {{ __demo.host }}
  flotilla.cluster.machine_power:
    name: "{{ __demo.host }}"
    state: killed
  when: __demo_local != ''

- name: demo_failover | Switch off {{ __demo.host }}
  # twice forced: nothing is stopped, nothing is synced
  ansible.builtin.command:
    argv: [systemd-run, --on-active=1, --timer-property=AccuracySec=100ms, systemctl, --force, --force, poweroff]
  changed_when: true
  delegate_to: "{{ __demo.host }}"
  when: __demo_local == ''

- name: demo_failover | Record the time
  ansible.builtin.set_fact:
    __demo_lost_at: "{{ now().timestamp() }}"

# One command that waits, as a task that is tried again prints a line each time.
- name: demo_failover | Wait until hello.service is active on another machine (fleet_agent_ttl, 5 s, is most of it)
  ansible.builtin.command:
    argv: [timeout, "180", sh, -c, "{{ __demo_wait }}", sh, "{{ __demo.machine }}"]
  vars:
    __demo_wait: >-
      until fleetctl list-units --full --no-legend --fields=unit,machine,active | grep -v "$1"
      | grep -q "^hello.service[[:space:]].*[[:space:]]active$"; do sleep 0.2; done
  changed_when: false
  delegate_to: "{{ __demo.witness }}"

- name: demo_failover | Ask fleet where hello.service runs
  flotilla.cluster.fleet_unit_info:
    names: [hello.service]
  register: __demo_after
  delegate_to: "{{ __demo.witness }}"

- name: demo_failover | Find that machine in the inventory
  flotilla.cluster.decision:
    about: demo
    given:
      machines: "{{ __demo_machines.machines }}"
      units: "{{ __demo_after.units }}"
  register: __demo_moved

- name: demo_failover | Fetch its page again
  ansible.builtin.uri:
    url: "{{ __demo_moved.url }}"
    return_content: true
    use_proxy: false
  register: __demo_page
  until: __demo_page is success and __demo_page.content | trim == __demo_moved.page
  retries: 20
  delay: 1
  delegate_to: "{{ __demo.witness }}"

- name: demo_failover | Show what happened
  ansible.builtin.debug:
    msg:
      - "{{ __demo_page.content | trim }}"
      - >-
        hello.service answers from {{ __demo_moved.host }},
        {{ (now().timestamp() - __demo_lost_at | float) | round(1) }} s after {{ __demo.host }} was lost.

- name: demo_failover | Switch on {{ __demo.host }}
  flotilla.cluster.machine_power:
    name: "{{ __demo.host }}"
    state: started
  when: __demo_local != ''

- name: demo_failover | Wait until all machines are back, including {{ __demo.host }}
  flotilla.cluster.fleet_machine_info:
  register: __demo_machines
  until: __demo_machines is success and __demo_machines.machines | map(attribute='id') is contains(__demo.machine)
  retries: 20
  delay: 3
  delegate_to: "{{ __demo.witness }}"
  when: __demo_local != ''
