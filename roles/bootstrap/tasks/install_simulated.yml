---
- name: install_simulated | Show what apt would install
  ansible.builtin.debug:
    msg: "apt would install {{ __bootstrap_install.missing | join(', ') }} and what they depend on."
  changed_when: true
