---
breaking_changes:
  - >-
    verify - Only a ``verify.check`` proves a copy. Without one the verdict is "starts, data not checked", and ``backup_verified`` and
    ``standby_verified`` of ``volume_info`` and ``volume ls --format json`` are empty, as they are for verifications from before the
    upgrade. Add a check and run ``flotilla verify``, or read the new key ``verifications``.
  - >-
    restore - If the password of a service with data has changed since the copy was made, the command and the module restore the data and
    then fail, as services may be unable to log in. Run the command that the message names, or set the new password in the database.
minor_changes:
  - >-
    verify - The cluster verifies the first backup and then one each week, when it is at rest and has memory to spare. That downloads
    the newest backup. ``verify.times`` sets other times, or ``never``.
  - backup - The module returns the verdict as ``verification``.
  - restore - The plan names each secret that has been set since the copy was made, and the command that brings the earlier value back.
  - backup, restore, volume - The modules outlast a fleetd that is away for a minute, and return once all machines lead to the replicas.
bugfixes:
  - drain - The clone of a verification was moved, or made the drain fail. Now that verification ends.
  - verify - A volume that had files and is empty in the copy fails the verification. A machine without room for the clone no longer does.
  - up - A migration that had failed on restored data was never run again.
  - volume cp - The volume belonged to the owner of the copied folder afterwards, so its service could not write to it.
  - volume cp - All services of the application stopped, and all migrations ran again. Now only those of that volume do.
  - >-
    volumes - When a restore of data or of etcd had left a service's volumes on two machines, it could start on the old machine without
    one of them. It now waits until ``flotilla volume move`` brings them together.
