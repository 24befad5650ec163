---
minor_changes:
  - role docker - apt itself enforces ``docker_repository_fingerprint``, through ``Signed-By``. Further keys in
    ``docker_repository_key`` are ignored and no longer refused. Each host tries a new key or source before apt gets it.
  - role docker - ``docker_repository_fingerprint`` has 40 digits. apt knows no longer ones.
