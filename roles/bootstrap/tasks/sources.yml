---
- name: sources | Ask apt what it would install
  ansible.builtin.command:
    argv: "{{ ['apt-cache', 'policy'] + (__bootstrap_no_cache if ansible_check_mode else []) + __bootstrap_install.required | list }}"
  vars:
    # apt would write these files if they are stale
    __bootstrap_no_cache: ["--option=Dir::Cache::pkgcache=", "--option=Dir::Cache::srcpkgcache="]
  environment:
    LC_ALL: C
  register: __bootstrap_policy
  changed_when: false
  check_mode: false

- name: sources | Require packages that are new enough
  flotilla.cluster.decision:
    about: requirements
    given:
      required: "{{ __bootstrap_install.required }}"
      policy: "{{ __bootstrap_policy.stdout }}"
    # Recent lists may lack a source that was added since, or that the image left out.
    refuse: "{{ __bootstrap_lists_are_new | default(__bootstrap_install.update_lists) }}"
    begun: "{{ __bootstrap_packages is defined or __flotilla_plan.begun }}"
  register: __bootstrap_sources

- name: sources | Ask again with new lists
  when:
    - __bootstrap_sources.problems | length > 0
    - not ansible_check_mode
  block:
    - name: sources | Update the package lists
      ansible.builtin.include_tasks: update.yml

    - name: sources | Ask again
      ansible.builtin.include_tasks: sources.yml
      vars:
        __bootstrap_lists_are_new: true
