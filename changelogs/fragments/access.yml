---
major_changes:
  - >-
    flotilla - ``access`` makes keys with the roles ``view``, ``deploy`` and ``admin``, for applications by name or pattern, and grants and
    limits applications. A deployer gets no root on a machine and nothing of other applications. ``audit`` lists who has done what.
breaking_changes:
  - fleet - certificates have the organization ``fleet:view`` or ``fleet:admin``, in place of ``fleet:viewer`` and ``fleet:operator``.
  - >-
    from_git - a job for compose files has the rights of its application's deployer, and reads only the repository. Grant it its ports
    and host names, or set ``git_role`` to ``admin``.
