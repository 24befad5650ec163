---
# Entry point for roles that install a release of a program: its archive on the controller, and verified. What it takes
# is bootstrap_release; the variables that its messages name begin with the name in it.
- name: fetch_release | Create the download cache
  ansible.builtin.file:
    path: "{{ bootstrap_release.archive | dirname }}"
    state: directory
    mode: "0755"
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  run_once: true

# One host at a time: the first one's download serves all that want the same archive.
- name: fetch_release | Download the release to the controller and verify it
  flotilla.cluster.with_progress:
    module: ansible.builtin.get_url
    options:
      url: "{{ 'file://' ~ bootstrap_release.url if bootstrap_release.url is match('/') else bootstrap_release.url }}"
      dest: "{{ bootstrap_release.archive }}"
      checksum: "sha256:{{ bootstrap_release.sha256 }}"
      mode: "0644"
  register: __bootstrap_fetched
  # the next task says it in one sentence
  failed_when: false
  delegate_to: localhost
  vars:
    ansible_connection: flotilla.cluster.controller
  throttle: 1

- name: fetch_release | Require an archive that has the right checksum
  ansible.builtin.assert:
    that: __bootstrap_fetched.state | default('') == 'file' and 'did not match' not in __bootstrap_fetched.msg
    quiet: true
    fail_msg: >-
      cannot get an archive with the SHA-256 {{ bootstrap_release.sha256 }} at {{ bootstrap_release.url }}
      ({{ __bootstrap_reason }}): nothing was installed; correct {{ bootstrap_release.name }}_release_url or
      {{ bootstrap_release.name }}_release_sha256, or check that the controller can reach the mirror
  vars:
    # of a file that is missing, get_url of ansible-core 2.22 says that None has no attribute 'read'
    __bootstrap_reason: >-
      {{ 'No such file on the controller' if bootstrap_release.url is match('/') and bootstrap_release.url is not exists
         else __bootstrap_fetched.msg }}
