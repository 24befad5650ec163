---
minor_changes:
  - netboot role - a kernel, initramfs or image on the controller that is missing or has another SHA-256 is refused with all
    other problems, before anything is installed.
  - playbook rotate_certs.yml - refuses a ``rotate_certs_authorities`` or ``rotate_certs_keep_old`` that is no boolean.
bugfixes:
  - cloud_config - the rule for a directory that is named twice is ``duplicate-directory``, no longer ``duplicate-directorie``.
