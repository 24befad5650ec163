---
# Lowest Python that this collection's modules run on.
__bootstrap_python: "3.9"

# The name that other playbooks know it by; it goes with 1.1.
__flotilla_host: "{{ __flotilla_look.host }}" # noqa: var-naming[no-role-prefix]

__bootstrap_deb: "{{ __flotilla_look.host.package_format | default('deb') == 'deb' }}"
__bootstrap_lists_old: >-
  {{ __flotilla_look.host.apt_cache_age is none or __flotilla_look.host.apt_cache_age > bootstrap_apt_cache_valid | int }}
# The apt module needs python3-apt. It installs that itself, but not in check mode, where it fails instead.
__bootstrap_blind: "{{ ansible_check_mode and __bootstrap_deb and 'python3-apt' not in __flotilla_look.host.packages }}"

# Packages that were just set up, name and version. apt says so itself.
__bootstrap_set_up: >-
  {{ dict((__bootstrap_apt.stdout | default('') ~ __bootstrap_apt_again.stdout | default(''))
          | regex_findall('(?m)^Setting up ([^ :]+)(?::[^ ]+)? \(([^)]+)\)'))
     if __bootstrap_deb else __bootstrap_now.host.packages }}

# What entry point "python" unpacks: the archive where it is, or where the controller keeps what it has downloaded.
__bootstrap_python_archive: >-
  {{ lookup('ansible.builtin.env', 'HOME') ~ '/.cache/flotilla/python-' ~ bootstrap_python_release_sha256[:12] ~ '.tar.gz'
     if bootstrap_python_release_url is match('https?://') else bootstrap_python_release_url }}
