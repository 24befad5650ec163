---
security_fixes:
  - playbook from_git.yml - the job deploys exactly the named branch. Before, a branch or tag whose name ended in ``refs/heads/BRANCH``
    could be deployed in its place. Run ``site.yml`` and ``from_git.yml`` again to update a job that runs.
  - playbook from_git.yml - with ``git_signers``, a commit that does not descend from the one that runs is refused unless ``git_rollback``
    allows it, only ssh signatures count, and an empty file of signers is an error. ``git://`` and ``http://`` raise a warning.
bugfixes:
  - module cloud_config, roles cloud_config and netboot - a gateway outside the address's prefix, a link-local IPv6 gateway, and routes
    and name servers of an interface with DHCP work in every format. Routes are validated, and may go ``to`` ``default``. Documents for
    cloud-init that have such routes or any ``dns`` change, and with them their instance-id.
  - role cloud_config - no member gets documents when the discovery token cannot be fetched or stored, or when another host of the cluster
    has failed. Before, they had a placeholder or the old token.
  - module cloud_config - ``migrate`` mends the reboot strategy ``best-effort``, ``.include`` and repeated entries, and no longer drops
    unknown keys when it rewrites a document. An empty ``discovery`` is an error.
