---
bugfixes:
  - Project files - the files of a local database in a deployed folder never mix with those of a database that a container has written to, also with
    ``overwrite_files``. Such an edit is a conflict, and removing the local database leaves the container's whole.
  - Volumes - a replica that restarts after a crash no longer begins with an empty ``/folder`` if that was removed, or its disk unmounted.
  - Secrets - plays refuse to run while git tracks a secret that was decrypted by hand, as the next commit would take its plain text.
