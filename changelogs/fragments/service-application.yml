---
breaking_changes:
  - service - ``service_group`` is now ``service_application``, also for the playbooks ``compose``, ``from_git`` and ``quadlets``. The old name is refused.
