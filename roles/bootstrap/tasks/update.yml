---
# Entry point for whoever needs new package lists. apt keeps the old ones of a repository that gives none.
- name: update | Update package lists
  flotilla.cluster.with_progress:
    module: ansible.builtin.command
    options:
      argv: [apt-get, update, --error-on=any]
  environment:
    LC_ALL: C.UTF-8
  register: __bootstrap_updated
  # another apt may be at work, as it often is on a machine that has just been made
  until: "'Could not get lock' not in __bootstrap_updated.stderr"
  retries: 60
  delay: 5
  changed_when: false
  # most often what is wanted comes from the others
  failed_when: false

- name: update | List the repositories that failed
  ansible.builtin.debug:
    msg: >-
      WARNING: apt has no new lists of some repositories and goes on with those at hand. Repair these repositories, or remove
      them from /etc/apt: {{ __bootstrap_updated.stderr }}
  when: __bootstrap_updated.rc | default(0) != 0
