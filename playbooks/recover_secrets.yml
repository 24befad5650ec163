---
# Rebuilds the controller's folder .pki from the hosts, when it is lost or damaged and there is no backup. Units and data stay.
#
# The key of files, the passwords of fleet and the certificates of the CAs are fetched. A file that is replaced is kept as
# NAME.replaced-TIME. What no host has is made anew: the password of etcd's user root, and with
# -e recover_secrets_new_authorities=true the private keys of the CAs, as rotate_certs.yml does it.
#
# All hosts of the inventory must be reachable: take one that is gone for good out of it first. For root's new password a majority
# of etcd's members must run. With pki_renewal: controller all must, and one restarts twice.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      etcd_group: "{{ etcd_group | default('etcd') }}"
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Fetch the secrets that hosts have
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Inspect the hosts
      ansible.builtin.import_tasks: tasks/look.yml

    - name: Read the hosts' secrets
      flotilla.cluster.host_info:
        settings: true
        reveal_secrets: true
      register: __flotilla_look
      no_log: true # with -vvv the connection prints the module's answer

    - name: Write them to the controller
      flotilla.cluster.decision:
        about: secret_recovery
        given:
          names: "{{ __flotilla_plan.hosts[inventory_hostname].pki.authorities }}"
          time: "{{ now(utc=true, fmt='%Y%m%dT%H%M%SZ') }}"
          confirmed: "{{ recover_secrets_new_authorities | default(false) | bool }}"
      register: __recovery
      run_once: true

- name: Replace a lost password of etcd's user root
  hosts: "{{ etcd_group | default('etcd') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Replace it
      ansible.builtin.include_tasks: tasks/rotate_root.yml
      when: __recovery.new_root

# Check mode has written nothing with which the cluster could be asked.
- name: Replace CAs whose keys are lost
  ansible.builtin.import_playbook: rotate_certs.yml
  vars:
    rotate_certs_authorities: true
  when:
    - __recovery.new_authorities
    - not ansible_check_mode

- name: Verify the recovery
  hosts: "{{ etcd_group | default('etcd') }}:{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  any_errors_fatal: true
  tasks:
    - name: Run the preflight
      ansible.builtin.include_tasks: tasks/check_secrets.yml
      when: not ansible_check_mode

    - name: Show what was recovered
      ansible.builtin.debug:
        msg: "{{ __recovery.summary }}"
      run_once: true
