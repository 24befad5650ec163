---
minor_changes:
  - bootstrap role - ``bootstrap_package_names`` says what packages are called on a distribution that the roles do not know. Systems outside
    Debian's family are asked with ``rpm`` and install with their own package manager; they stay refused unless ``bootstrap_systems`` accepts them.
