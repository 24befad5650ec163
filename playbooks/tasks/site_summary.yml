---
- name: site_summary | Summary
  ansible.builtin.debug:
    msg: "{{ __site_end.summary | join('\n') if __site_format == 'yaml' else __site_end.summary }}"
  run_once: true
  vars:
    # JSON, which is Ansible's default, would show a text on one line.
    __site_format: "{{ lookup('ansible.builtin.config', 'result_format', plugin_type='callback', plugin_name='default') }}"
