---
# Ends the drain of reboot.yml. A machine that somebody else has drained stays so.
- name: reboot_undrain | Undrain the machine
  flotilla.cluster.fleet_machine:
    drained: false
    wait: "{{ __reboot_wait }}"
    timeout: "{{ drain_timeout | default(300) }}"
  when:
    - __reboot.machine
    - not __reboot_before.machine.draining or __reboot.marked

- name: reboot_undrain | Clear the record of the drain
  flotilla.cluster.etcd_kv:
    keys: ["{{ __reboot.mark }}"]
    state: absent
