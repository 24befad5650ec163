---
# Makes the cluster deploy a git repository whenever its branch changes: docs/from-git.md.
#   ansible-playbook -i INVENTORY flotilla.cluster.from_git -e repository=https://git.example/shop.git -e compose=compose.yaml
#
# compose, quadlets or playbook  in the repository: a compose file or its folder, a folder of Quadlets, or a playbook for hosts "machines"
# service_application            the application's name, by default the repository's
# git_branch                     by default main. Tags are never deployed
# git_interval, git_timeout      seconds between polls (60), and that this playbook waits (1800)
# git_token                      a token or password for https://. The URL may contain only a user name
# git_key                        path of a read-only deploy key for ssh
# git_known_hosts                path of the file with the server's host key (~/.ssh/known_hosts)
# git_ca                         path of the certificate of the server's private CA
# git_signers                    path of a file of allowed signers (see ssh-keygen), who must have signed a commit with ssh.
#                                git:// and http:// need it
# git_rollback                   allows one step to a commit that does not descend from the running one; the job's refusal names it
# git_variables                  variables for the playbook, or with compose for role service, such as
#                                {service_compose_variables: {DB_PASSWORD: ...}}. The cluster encrypts them
# git_vault_password_file        path of the password for what the repository has encrypted with Ansible Vault
# git_role                       admin lets a compose file do what a deployer may not, which gives root to whoever can push
# git_state                      absent stops deploying; what was deployed stays
#
# Paths of credentials are relative to the current directory.
- name: Check the inventory
  ansible.builtin.import_playbook: plays/require_hosts.yml
  vars:
    __required_groups:
      fleet_group: "{{ fleet_group | default('machines') }}"

- name: Deploy from git
  hosts: "{{ fleet_group | default('machines') }}"
  gather_facts: false
  strategy: linear
  tasks:
    - name: Inspect the machines
      flotilla.cluster.host_info:
        settings: true
      register: __flotilla_look

    - name: Look for docker compose
      ansible.builtin.command:
        argv: [sh, -c, docker compose version --short 2>/dev/null || docker-compose version --short]
      register: __git_compose
      changed_when: false
      failed_when: false
      check_mode: false

    - name: Plan the deployment from git
      flotilla.cluster.decision:
        about: from_git
        given:
          repository: "{{ repository }}"
          branch: "{{ git_branch | string }}"
          interval: "{{ git_interval | float }}"
          paths: {compose: "{{ compose }}", playbook: "{{ playbook }}", quadlets: "{{ quadlets }}"}
          variables: "{{ git_variables }}"
          secrets: "{{ __git_secrets }}"
          known_hosts: "{{ [here, git_known_hosts | expanduser] | path_join }}"
          name: "{{ service_application }}"
          docker_compose: "{{ __git_compose.stdout }}"
          state: "{{ git_state }}"
          signed: "{{ git_signers is defined }}"
          rollback: "{{ git_rollback | string }}"
          role: "{{ git_role }}"
      register: __git_plan

    - name: Disable deployment from git
      when: git_state == 'absent'
      run_once: true
      block:
        - name: Remove the job
          flotilla.cluster.fleet_unit:
            name: "{{ __git_plan.job }}.service"
            state: absent

        - name: Remove the job's settings
          flotilla.cluster.fleet_file:
            remove_unused: "{{ __git_plan.job }}{{ item }}/"
          loop: ["", -state]

    - name: Enable deployment from git
      when: git_state == 'present'
      block:
        - name: Install packages
          ansible.builtin.include_role:
            name: flotilla.cluster.service
            tasks_from: packages
            rolespec_validate: false
          vars:
            service_packages: "{{ __git_plan.packages }}"

        - name: Copy this collection
          flotilla.cluster.host_service:
            services: ["{{ __git_plan.service }}"]
          when: __git_plan.service | length > 0

        - name: Install Ansible
          ansible.builtin.pip:
            requirements: "{{ __git_plan.ansible }}.txt"
            virtualenv: "{{ __git_plan.ansible }}"
            virtualenv_command: /usr/bin/python3 -m venv
            virtualenv_site_packages: true
            umask: "0022"
            extra_args: "--require-hashes --no-deps --only-binary :all:"
          when: __git_plan.ansible != ''

        # a machine that comes later lacks all of this until the play runs again
        - name: Label the machine as able to deploy
          flotilla.cluster.fleet_machine:
            metadata: {deploys: git}
            # the job may be failing with the settings that this play replaces
            wait: false

        - name: Store the job's settings
          flotilla.cluster.fleet_file:
            files: ["{{ __git_plan.settings }}"]
          register: __git_settings
          run_once: true

        # Up is when the commit of now is deployed.
        - name: Run the job on one machine
          flotilla.cluster.fleet_unit:
            name: "{{ __git_plan.job }}.service"
            content: "{{ __git_plan.unit | replace(' SETTINGS ', ' ' ~ __git_settings.files[0].path ~ ' ') }}"
            timeout: "{{ git_timeout }}"
          run_once: true

        - name: Remove previous settings and their credentials
          flotilla.cluster.fleet_file:
            remove_unused: "{{ __git_plan.job }}/"
          run_once: true
          changed_when: false
  vars:
    compose: ""
    playbook: ""
    quadlets: ""
    service_application: ""
    git_state: present
    git_branch: main
    git_interval: 60
    git_timeout: 1800
    git_variables: {}
    git_token: ""
    git_rollback: ""
    git_role: ""
    git_known_hosts: ~/.ssh/known_hosts
    # paths begin where the command is called; what ansible-vault has encrypted is read, too
    here: "{{ '.' | realpath }}"
    __git_secrets:
      token: "{{ git_token }}"
      key: "{{ lookup('ansible.builtin.file', [here, git_key | expanduser] | path_join) if git_key is defined else '' }}"
      authority: "{{ lookup('ansible.builtin.file', [here, git_ca | expanduser] | path_join) if git_ca is defined else '' }}"
      signers: "{{ lookup('ansible.builtin.file', [here, git_signers | expanduser] | path_join) if git_signers is defined else '' }}"
      vault: "{{ lookup('ansible.builtin.file', [here, git_vault_password_file | expanduser] | path_join) if git_vault_password_file is defined else '' }}"
