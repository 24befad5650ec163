---
# What cluster_plan has decided about this host's packages. The entry point "packages" overrides it with its own decision.
__bootstrap_install: "{{ __flotilla_plan.hosts[inventory_hostname].installation }}"
# Ubuntu's needrestart would restart whatever has old libraries, such as a docker that is in use, or our proxy.
__bootstrap_apt_environment:
  NEEDRESTART_SUSPEND: "1"
__bootstrap_apt_options:
  install_recommends: false
  # what the machine has stays
  fail_on_autoremove: true
  # nothing starts before its role has configured it
  policy_rc_d: 101
  lock_timeout: 300
