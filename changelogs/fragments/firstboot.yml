---
security_fixes:
  - playbook from_git.yml - the job deploys exactly the named branch. Before, a branch or tag whose name ended in ``refs/heads/BRANCH``
    could be deployed in its place. Run ``site.yml`` and ``from_git.yml`` again to update a job that runs.
  - playbook from_git.yml - with ``git_signers``, a commit that does not descend from the one that runs is refused unless ``git_rollback``
    allows it, only ssh signatures count, and an empty file of signers is an error. ``git://`` and ``http://`` raise a warning.
