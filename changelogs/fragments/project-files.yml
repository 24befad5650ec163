---
breaking_changes:
  - compose - the project's files and folders keep their modes, owners and links, hide the image's files, and are writable unless ``:ro``.
    They tie a service to its machine only once they are data. An edit of a file that a container has changed too is refused, unless
    ``overwrite_files`` allows it.
  - service - the key ``writable`` of ``files`` is gone.
bugfixes:
  - compose - edits in a writable folder no longer stop arriving when it gets a binary file, or its 101st file.
