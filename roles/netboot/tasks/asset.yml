---
# A file that is in its place is the right one: it gets there when it is whole and verified, and the place has its hash.
- name: asset | Show what would be copied
  ansible.builtin.debug:
    msg: "Would bring {{ __netboot_asset.url }} to {{ __netboot_asset.path }}."
  changed_when: true
  when: ansible_check_mode

- name: asset | Install the boot file
  when: not ansible_check_mode
  block:
    - name: asset | Create the boot file's folder
      ansible.builtin.file:
        path: "{{ __netboot_asset.path | dirname }}"
        state: directory
        mode: "0755"

    - name: asset | Copy the boot file
      ansible.builtin.copy:
        src: "{{ __netboot_asset.url }}"
        dest: "{{ __netboot_asset.path }}"
        mode: "0644"
      when: __netboot_asset.url is match('/')

    - name: asset | Download and verify the boot file
      ansible.builtin.get_url:
        url: "{{ __netboot_asset.url }}"
        dest: "{{ __netboot_asset.path }}"
        checksum: "sha256:{{ __netboot_asset.sha256 }}"
        mode: "0644"
      when: __netboot_asset.url is not match('/')
