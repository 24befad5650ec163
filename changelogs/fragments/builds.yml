---
breaking_changes:
  - compose - with both ``image`` and ``build``, the named image runs if it exists or can be pulled, as under docker compose.
    ``flotilla up --build`` and a ``pull_policy`` of ``build`` build it.
minor_changes:
  - compose - builds use BuildKit, keep the modes of files, and obey ``secrets``, ``additional_contexts``, ``platforms``, ``pull`` and
    ``no_cache``. Role docker installs buildx where docker needs it.
  - flotilla - ``up`` shows the progress of copies of images, and waits only for the machines that need them.
  - Images that no release needs are removed sooner when a disk fills.
bugfixes:
  - compose - a build with the same result restarts nothing.
  - compose - a variable in an unused branch of another needs no value, and a newer docker compose reads what an old one rejects.
