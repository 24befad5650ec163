---
# But for the users of etcd, which need a root of etcd to make them.
- name: What a play would change on machines that no play has made
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Ask site.yml
      ansible.builtin.command:
        argv:
          - ansible-playbook
          - --check
          - --diff
          - --limit=firstboot
          - --extra-vars=fleet_etcd_auth=false
          - --inventory={{ molecule_ephemeral_directory }}/inventory
          - "{{ playbook_dir }}/../../playbooks/site.yml"
      environment:
        ANSIBLE_NOCOLOR: "1"
        ANSIBLE_FORCE_COLOR: "false"
      register: asked
      changed_when: false

    - name: It would change nothing
      ansible.builtin.assert:
        that: asked.stdout | regex_findall('changed=0 +unreachable=0 +failed=0') | length == 3
        fail_msg: "{{ asked.stdout_lines[-60:] | join('\n') }}"

    - name: Have a play make the users of etcd, and close its port
      ansible.builtin.command:
        argv:
          - ansible-playbook
          - --limit=firstboot
          - --inventory={{ molecule_ephemeral_directory }}/inventory
          - "{{ playbook_dir }}/../../playbooks/site.yml"
      environment:
        ANSIBLE_NOCOLOR: "1"
        ANSIBLE_FORCE_COLOR: "false"
      register: made
      changed_when: false
      loop: [once, again]

    - name: It has, and once only
      ansible.builtin.assert:
        that:
          - made.results[0].stdout | regex_findall('changed=2 +unreachable=0 +failed=0') | length == 3
          - made.results[1].stdout | regex_findall('changed=0 +unreachable=0 +failed=0') | length == 3
        fail_msg: "{{ made.results | map(attribute='stdout_lines') | flatten | join('\n') }}"

    - name: Ask etcd as nobody
      ansible.builtin.shell: # noqa: command-instead-of-shell the file is for a shell
        cmd: set -a; . /etc/flotilla/etcdctl.env; ETCDCTL_API=3 etcdctl get /x
      register: refused
      changed_when: false
      failed_when: refused.stderr is not search('permission denied|user name is empty')
      delegate_to: "{{ groups['firstboot'] | first }}"
