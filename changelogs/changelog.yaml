---
ancestor: null
releases:
  5.0.0:
    changes:
      release_summary: The first release. ``site.yml`` turns Debian machines into
        a cluster of etcd, fleet and docker or podman. ``flotilla`` deploys compose
        files to it, with rolling updates, HTTPS, secrets, standby copies, backups,
        access keys and alarms. ``fleetctl``, unit files, discovery tokens and cloud-configs
        work as they did on CoreOS. Begin with ``docs/guide.md``.
    release_date: '2027-01-04'
  6.0.0:
    changes:
      breaking_changes:
        - 'A service that has exited with 0, or has failed with ``restart: "no"``,
          no longer runs again after a reboot, also if it is global. For work at each
          boot, such as setting a sysctl, let its command end with ``sleep infinity``.'
        - API - ``POST /machines/ID/drain`` moves volumes unless it has ``?volumes=keep``.
          Upgrade the command and the collection with the cluster, as ``--keep-volumes``
          and ``reboot.yml`` of 5.0.0 do not send that.
        - Access - a deployer needs ``flotilla access grant APP image=REPOSITORY``
          to run or build from a repository that only other applications run, if its
          registry gives it only with the machines' login. An application keeps the
          repositories of its releases.
        - 'Backups - data that can have no snapshot are copied to ``/var/lib/flotilla/backup-copies``
          for each backup. Without room there, a database stops for the upload, as
          before. Data on several machines are now seconds apart; ``stop: true`` keeps
          them from one moment.'
        - 'Backups - if a file changes in place each time that it is read, the backup''s
          verdict is ``unknown``: ``flotilla backup`` and the module ``backup`` fail,
          and the volume is not shown as saved. Give its service a ``dump``, or remove
          ``dump`` and ``stop``.'
        - 'Backups - new volumes of an application with ``backup`` lie in the btrfs
          pool, as those with a ``standby`` do. Older ones enter it at their next
          backup, unless it has a ``dump`` or ``stop: false``. Have room for a second
          copy of them once, and remove them with ``flotilla volume rm``. A database
          commits more slowly there; to keep one out, give it a folder of the machine.'
        - 'Compose - ``create_host_path: false`` is obeyed for a ``/path``, and refused
          if no machine has it. Create the path, or remove the key.'
        - 'Compose files - the numbers of ``restart: on-failure:3`` and ``restart_policy.max_attempts``
          are obeyed, counted over all machines, and so is ``window``, which is a
          day by default. To restart for ever as before, remove the number.'
        - Deployments - another project in a folder of the same name is refused. Give
          it a name with ``-p`` or ``name``.
        - Deployments - one after which a folder with data would start empty is also
          refused if the mount was dropped, if the service is global, and after ``down``;
          so is a read-only ``./path`` that had files and is missing. Write ``--accept-loss
          data:NAME`` or ``--new-volumes``.
        - Deployments - one that removes a service with data, or that leaves out a
          compose file and so removes services or routes, is refused. Add the file,
          or write ``--remove-orphans`` for services and ``--accept-loss route:NAME``
          for routes.
        - Deployments - services whose profile is off stay as they run. To remove
          them, write ``--remove-orphans``.
        - Deployments and rollbacks - one that would end a ``backup``, ``standby``
          or ``dump``, shorten ``backup.keep``, or serve a route without its ``allow``,
          ``basic_auth``, loopback address or ``tls`` is refused. Answer the question
          at a terminal, or give the name from the refusal to ``--accept-loss``, to
          ``accept_losses`` of the modules, or to ``service_accept_losses`` of the
          role and the git job. ``rollback --yes`` accepts none.
        - If the backup target of PostgreSQL admits only the path ``TARGET/APPLICATION``,
          admit ``TARGET/APPLICATION~log`` too. Until then backups go on, and there
          is a notice.
        - Jobs - a new ``schedule`` without a time zone is refused if the machines
          have different zones. Write one, as in ``03:30 Europe/Berlin``. A job that
          is deployed already gets the zone of its machine.
        - 'Modules need Python 3.11 or newer on hosts, as fleet does. This concerns
          hosts that only run etcd or single modules on an older system: install a
          newer Python there, and point ``ansible_python_interpreter`` at it.'
        - Quadlets - three warnings are refusals now, for content that is not stored
          yet. Put a secret that only podman has into ``secrets/NAME``. Give a file
          for rootless podman ``User=`` or ``UserNS=`` (``host`` for root). Give a
          changed network or volume another name, or destroy it first.
        - Releases - ``flotilla up``, ``rollback`` and ``secret set`` return with
          the release's verdict, which after an update takes the 30 seconds of its
          watch. Add ``-d`` to return when the replicas are up, as before. A plain
          ``up`` that replaces nothing ends the watch when the replicas are up; add
          ``--wait`` to have a first deployment rolled back if it crashes later.
        - Releases - a deployment fails, without a rollback, if an address answered
          before it and does not afterwards, or if a machine does not tell how the
          new replicas do. Mend that, and deploy again.
        - Secrets - a CI job refuses to create or rotate the cluster's secrets, as
          AWX does. Set ``pki_read_only`` to false for a job that commits ``.pki``,
          or throws its cluster away.
        - Secrets - after ``down``, changing or removing the password of the backups
          needs ``--accept-loss protection:backup.password``, or ``accept_losses``
          of the module ``application_secret``.
        - Services - a single replica that writes to a volume of NFS, CIFS or another
          driver is fenced from the next ``up`` on, so it also stops while etcd has
          no quorum. If two containers may write there at once, as for uploads, list
          the volume in ``concurrent_volumes``.
        - Standby - if a machine and its standby machine are lost together, ``restore``
          and ``volume rm`` are refused, as the two may be running on by themselves.
          Bring one of them back, or switch both off and drain them, as the refusal
          says.
        - The controller needs ansible-core 2.19 or newer. Upgrade it with ``pip install
          --upgrade ansible-core`` before you install this release.
        - 'The controller needs the Python package ``netaddr``: run ``pip install
          netaddr``, and add it to your project''s ``requirements.txt``. If a repository''s
          own playbook runs the roles on a machine, run ``from_git.yml`` again, which
          installs it there.'
        - The protocol is 6. ``site.yml`` upgrades a cluster of 5.0.0 without restarting
          a container. Afterwards it refuses the commands and git jobs of 5.0.0, so
          upgrade ``flotilla`` wherever you have it, and run ``from_git.yml`` for
          each repository.
        - Volumes - a deployment is refused if a folder that has data would get the
          volume that another folder of the application has. Write ``--accept-loss
          data:NAME`` or ``--new-volumes``.
        - Volumes - a new service that writes to a ``/folder`` in which all machines
          have files is refused. Write ``constraints.machine_id``, or ``:ro``. The
          system's folders, such as ``/var/log``, are not affected.
        - 'Volumes - replicas that name one volume or writable path share it, on one
          machine, as under docker compose, also after ``scale``. For a volume on
          each replica''s own machine write ``max_replicas_per_node: 1`` (``constraints.max_per_machine``),
          or ``{{.Task.Slot}}`` (``%i``) in its name. Add ``:ro`` to a ``./path``
          that nothing writes to, so that replicas stay spread. Replicas that have
          their volumes apart already keep them. Replicas of a database, which has
          a ``dump`` or a database''s usual port, are refused a shared volume unless
          it is in ``concurrent_volumes``.'
        - Volumes - while ``site.yml`` upgrades a cluster to this version, standby
          copies, moves and failovers need the same version on the leader and on their
          machines. Copies and failovers go on by themselves when the run has ended;
          repeat a move that it has ended.
        - '``flotilla down`` and ``state: absent`` keep history and certificates for
          90 days, so the numbers of releases go on. ``down -v`` removes them, and
          also works after a ``down``.'
        - application_secret - a value that YAML reads as a date or as binary is refused,
          as numbers are. Put a date in quotes.
        - compose - a mount of a ``~/path`` with anything that only its owner may
          read, such as ``~/.ssh``, is refused before it is sent. Write an absolute
          path for a folder of the machine, or a relative one to copy your own. A
          mount that is deployed already gets a warning.
        - compose - a mounted folder with a cluster's ``.pki`` comes without ``.git``,
          and without ``inventory.yml``, ``group_vars`` and ``host_vars`` beside the
          keys. The next ``up`` replaces its containers. Mount by its own name what
          a container needs of these.
        - compose files - a value from ``.env``, an ``env_file`` or the environment
          that is not UTF-8 is refused; containers got U+FFFD in place of such a byte.
          Save the file as UTF-8. If a database was created with such a password,
          write U+FFFD in place of the letter to keep it.
        - compose files - an ``include`` from git or a registry is refused, as its
          secrets and keys cannot be checked. Put a copy of the file into the project,
          and include that.
        - deployments - a changed ``POSTGRES_PASSWORD`` that is no secret, as from
          ``.env``, is refused before anything stops, as it locked the application
          out. Deploy once with ``--accept-loss password:SERVICE`` or ``service_accept_losses``,
          which sets it in the database.
        - disaster_recovery.yml - the snapshot's access keys end, as some may have
          been removed since. Make them anew with ``flotilla access add``.
        - 'docker - sudo and setuid programs work in new containers of applications,
          as under docker compose. To keep forbidding that, set ``docker_daemon: {no-new-privileges:
          true}``, which restarts nothing, or a service''s ``security_opt``.'
        - drain, restore - a drain that moves volumes, ``restore`` and ``volume cp``
          end when the standby is back, and fail if no machine can have it. To empty
          a machine for a short time without that, use ``--keep-volumes`` or ``drain_volumes=false``.
        - etcd_restore.yml - if units would stop or go back to an older version, it
          names them and changes nothing. Add ``-e fleet_accept_registry=true`` to
          restore as before.
        - fleet - ``site.yml`` installs ``unattended-upgrades``, with the distribution's
          settings, and hosts take turns at it. To go without, mask ``apt-daily-upgrade.timer``
          before the upgrade.
        - fleet - without ``fleet_reboot_window``, Flatcar and Fedora CoreOS no longer
          reboot a machine with a service that cannot leave it, as one with volumes
          and no ``standby``. A notice says when an update waits. Set a window; ``00:00-00:00``
          allows any time, as before.
        - 'fleet_machine - a drain moves volumes by default, as ``flotilla drain``
          and ``drain.yml`` do. Where a play drains a machine only to reboot it, add
          ``move_volumes: false``.'
        - 'fleet_machine - the module runs on the controller and asks fleetd through
          the task''s host, as ``volume`` does. So a task with it takes no ``async``:
          use ``wait: false``, and wait with a later task.'
        - fleetctl - ``start`` of a global unit ends with 1 if a machine that fits
          has not reported it after ten seconds, unless ``Conflicts=`` keeps it off.
          Narrow it with ``MachineMetadata=``, or pass ``--no-block``.
        - flotilla secret set - input of several lines keeps its last line end, so
          giving the same file again makes one release. To keep the earlier value,
          write ``NAME="$(cat FILE)"``.
        - flotilla status - a machine's ``state`` is ``draining`` until nothing is
          left on it, and only then ``drained``. A script that asks whether a drain
          has begun has to accept both.
        - from_git.yml - ``git://``, ``http://`` and ``ftp://`` are refused without
          ``git_signers``, and with ``git_token``. Use ``https://`` or ssh, or sign
          your commits. A job that is installed already runs on.
        - limits - compose files, files with variables, cloud-configs and requests
          have the limits in ``docs/limits.md``, and an application has at most 2,000
          replicas. Split one that has more.
        - network - a machine that joins with ``--limit`` or by its first boot needs
          the cluster's ranges, from ``network.json`` beside the secrets. Run ``site.yml``
          once on a running machine and commit that file. Where plays cannot write
          it, as with ``pki_secrets``, set ``network_container_range`` and ``network_service_range``;
          the defaults of 5.0.0 are 10.68.0.0/14 and 10.67.0.0/16.
        - 'ports - the host''s firewall also decides for ports with ``mode: host``,
          those of global services and of ``service_list``, and those that docker
          chooses. Open them as for any program, and not in ``DOCKER-USER``; ``up``
          tries those with a fixed number and prints the command. A port that is deployed
          already stays open past the firewall, with a warning.'
        - restore - If the password of a service with data has changed since the copy
          was made, the command and the module restore the data and then fail, as
          services may be unable to log in. Run the command that the message names,
          or set the new password in the database.
        - restore - the module reads a ``time`` without a zone in the zone of the
          controller, as the command does, and no longer in that of the task's host.
          Add the zone, as in ``2026-12-20T10:00:00+01:00``.
        - 'restore, ``flotilla restore --time`` - for PostgreSQL with a ``standby``
          or ``backup`` a time means that second, and one that no log reaches is refused.
          To take the last backup until then, as before, add ``--from backup``, or
          ``source: backup`` in the module.'
        - 'routes - ``basic_auth`` without TLS is refused. Write ``tls: true``, or
          name the networks that you trust in ``allow``, or your load balancer in
          ``trusted_proxies``. An entry that is deployed so already gets a warning.'
        - 'routes - a guard on a path, such as ``shop.example/admin``, is refused
          if another host name serves that path of the service without it. Add an
          entry with the same path and guard for that name, or give its entry ``allow:
          [0.0.0.0/0, "::/0"]``. Routes that are deployed so already get a warning.'
        - 'routes - a service with ``network_mode: host`` that has a route with ``allow``
          or ``basic_auth`` answers at that route''s target port only to the machines
          and their containers, from the upgrade on. Have other clients use the route,
          or give them an entry of ``listen``.'
        - secrets - a new value that begins with a byte order mark, ends with a carriage
          return, or is only the first line of a key is refused. Save its file as
          UTF-8 with LF line ends, or give it as the input of ``flotilla secret set``.
        - status.yml - it also fails for a standby, backup, job or unattended release
          that has failed. Mend what it names.
        - units - a new or changed unit with a heading such as ``[X-fleet]`` or a
          key such as ``global=``, which were ignored, is refused. Correct the case,
          or remove the line. A unit or a file with variables whose lines end with
          CR alone is refused too.
        - verify - Only a ``verify.check`` proves a copy. Without one the verdict
          is "starts, data not checked", and ``backup_verified`` and ``standby_verified``
          of ``volume_info`` and ``volume ls --format json`` are empty, as they are
          for verifications from before the upgrade. Add a check and run ``flotilla
          verify``, or read the new key ``verifications``.
      bugfixes:
        - A deployment no longer fails because those of many other applications are
          stored at the same time.
        - A drain says when it waits for a backup, and that time does not count towards
          ``drain_timeout``.
        - A drain, a volume's move and an automatic reboot wait for the end of a scheduled
          job's run before they stop anything.
        - A move, start or restart no longer ends with 1, blaming the firewall, because
          a busy machine has missed one round of pings.
        - A release no longer cuts a scheduled job's run. The run ends with the old
          version, and the next one has the new.
        - A renamed volume is refused also after the application was removed by empty
          lists.
        - A scheduled job whose container could not start no longer makes a release
          of other services roll back.
        - After a move or a failover, a service whose ``restart`` is ``no`` or has
          a limit waits until the services that it depends on are up.
        - After a move, failover or restore, standby copies to the earlier machine
          could fail for good with "did not find source subvol".
        - After a rollback, flotilla status and the page no longer count a migration
          as a replica that is down.
        - 'Backups - ``dump: postgres`` finds a server at any port. One with tablespaces
          is read from the snapshot.'
        - 'Backups - a backup, a restore or a copy no longer starts a service that
          has ended, such as a seed with ``restart: "no"``, which then overwrote live
          data. It also stays so through moves, drains, reboots and failovers, and
          after an exit with 0 in clones. Run it again with ``flotilla start``.'
        - Backups - a dump whose archive breaks off between two files fails the backup.
        - Backups - a move or drain no longer fails a backup, and a backup's pause
          no longer refuses a drain. Whichever comes later waits.
        - Backups - if files have no room for a copy and keep changing, only their
          writers and the services that depend on those pause.
        - Backups - while restic cannot read a snapshot, no backup's data are removed,
          and ``restore`` takes no older backup in place of one that it cannot see.
        - Backups - with a ``dump`` of a folder, the folder's other files are in the
          backup, and its size is what it holds. Earlier backups lack these files,
          so run ``flotilla backup`` after the upgrade. A restore now unpacks the
          archive over them; ``docs/backups.md`` lists the files of databases that
          are left out or set aside. A dump that ends within a file fails the backup.
        - Floating address - the supervisor lets VRRP through ufw, iptables and firewalld,
          behind which every machine took the address.
        - Images - ``up`` and ``pull`` pull for the ``platform`` of a service, and
          a failed pull names ``docker_registries`` for a login or a rate limit.
        - Images - with podman, a pull pins the digest of the index, which machines
          of every architecture can run.
        - Jobs - a backup or a restore no longer cuts a run, and one that falls due
          while services are stopped is made up.
        - Jobs - a job or backup at a time such as 02:30 runs once on both days on
          which the clock changes.
        - Jobs - a machine that is cut off stops a job or migration that could run
          on another one, so two runs never overlap. A lost quorum stops such a run
          too.
        - Jobs - a migration that was cut, or whose machine was lost, is not begun
          again. The release fails and says so.
        - Molecule - local hosts can be killed and destroyed with a Python that lacks
          ``os.pidfd_open``, such as conda-forge's.
        - No failover is made to a standby copy of PostgreSQL's earlier major version,
          which the database could not open.
        - PostgreSQL's commits go on if its stream to the standby breaks while etcd
          has no quorum, as when the database restarts.
        - Project files - the files of a local database in a deployed folder never
          mix with those of a database that a container has written to, also with
          ``overwrite_files``. Such an edit is a conflict, and removing the local
          database leaves the container's whole.
        - Project files - the same files from a checkout with another owner or umask
          no longer replace containers, once the application has had a release of
          this version.
        - Reading a compose file took time that grew with the fourth power of the
          number of its services.
        - Releases - ``down -v`` removes an application whose first release was rolled
          back.
        - 'Releases - ``scale``, a new secret, a rollback and ``up`` of other services
          no longer run a failed migration again, or a replica that has failed with
          ``restart: "no"`` or has no retry left, and do not fail because it is down.'
        - Releases - a supervisor that does not answer at the end of the watch no
          longer causes a rollback.
        - Releases - a verdict that has failed for an address or the network is judged
          again each minute, so its notice ends once they work.
        - Releases - the cluster itself replaces certificates, restarts replicas for
          their environment files, ends a takeover and removes the volumes of ``down
          -v``, so an interrupted command leaves none of that undone.
        - Replicas - a worker that ends with 0 by design is neither moved nor rolled
          back.
        - Replicas are refused a volume that holds the files of a database, also if
          the service has no ``dump`` and no usual port. If sharing it is safe, list
          it in ``concurrent_volumes``.
        - Routes - a release that changes the port of a service leads to each replica
          at the port of its own version, so no request fails.
        - Routes - a route to another application's service no longer answers 503
          while that service changes its port.
        - Secrets - a vault password that was typed at a prompt is asked for again
          before it encrypts a cluster's first secret.
        - Secrets - plays refuse to run while git tracks a secret that was decrypted
          by hand, as the next commit would take its plain text.
        - Services - ``flotilla start`` starts a replica that has failed on another
          machine, and ``up`` a global migration that has failed.
        - Services - a fenced replica that exits with 0 while etcd has no quorum does
          not run again when etcd is back.
        - Services - a global service or migration that has ended does not run again
          after a drain of its machine.
        - 'Services - a replica with ``restart: "no"`` that fails with a fault of
          its machine is started again, elsewhere or when the fault is over.'
        - The alarm of a failover says for each volume what it has lost. It spoke
          for all of them with the words of one.
        - The applications that a deployer with a pattern such as ``pr-*`` removes
          no longer push out the histories of others.
        - The refusal of a standby for volumes on two machines names the standby as
          its cause.
        - Volumes - ``scale``, ``rollback`` and new secrets are refused while a volume
          of the application moves, as a deployment is.
        - Volumes - a move no longer begins together with a release, a restore, or
          a backup that stops the services, if both were asked for at the same moment.
        - Volumes - a replica that restarts after a crash no longer begins with an
          empty ``/folder`` if that was removed, or its disk unmounted.
        - Volumes - a service that reads a ``/path`` which only some machines have
          runs on those.
        - Volumes - a writable folder such as ``/etc/pihole`` is data, unless the
          machines have it for themselves. For a service that runs already, this and
          the next entry apply from its next update.
        - Volumes - an update no longer empties an anonymous volume or an image's
          ``VOLUME``, unless the image fills it. Such a replica stops first once it
          has written there; mount a ``tmpfs`` for what may be lost.
        - Volumes - one that was filled from a folder, backed up at once and then
          moved is no longer shown as having no backup.
        - What a clone reserves of memory and processors no longer keeps a failover
          or a deployment of another application from a machine.
        - While a member of etcd hung, a machine that watched through it started nothing
          that it was given, such as a database after a failover.
        - While a member of etcd hung, applications' watches and locks waited for
          it, and a machine's network missed replicas that had moved.
        - With ansible-core 2.22, a release archive that is missing on the controller
          is reported as missing.
        - '``fleetctl status`` masks the secrets that a health check or a program
          has printed.'
        - '``flotilla drain --dry-run`` of a machine that is gone lists the replicas
          that wait for it, and then ends with 1.'
        - '``flotilla restore``, ``start``, ``restart``, ``volume move``, ``volume
          cp``, a drain, their modules and ``disaster_recovery.yml`` end by trying
          the application''s addresses, and fail if one that has answered before does
          not within a minute.'
        - '``flotilla up --clone`` waits until PostgreSQL has replayed its log, also
          without a health check.'
        - '``flotilla`` takes a machine''s name in the folder''s ``inventory.yml``,
          such as ``node-1``, if its ``ansible_host`` is the machine''s address or
          name.'
        - alarms - ``site.yml``, ``flotilla status`` and an ``up`` that adds a backup
          or a standby say when nobody would be told of a failure.
        - alarms - a full etcd is an alarm. The heartbeat pauses while etcd takes
          no writes, or a message has waited for ten minutes.
        - alarms - a machine that has announced no shutdown is reported within a minute.
          Only an announced one gets ten.
        - alarms - a message waits in an outbox on the machine's disk until ``fleet_notify_command``
          has taken it. None is lost to a full etcd, a lost quorum, a change of leader,
          a long text or a list of more than 100 notices.
        - alarms - a restart of fleetd no longer sends the warning about an unhealthy
          container or a waiting reboot as over and new, and waits at most ten seconds
          for ``fleet_notify_command``.
        - backups - A global service's volume that was removed and made anew is no
          longer shown with the backup of the old one.
        - backups - ``restore --lost`` names a clone that has lost its data, and does
          not fail for it.
        - certificates - a cluster has one account at each CA. Each proxy made a new
          one after every move or reboot, of which Let's Encrypt allows few.
        - certificates - one that its CA is about to revoke is renewed early (RFC
          9773).
        - certificates - the check before a request for a certificate follows redirects
          as Let's Encrypt does. Behind a load balancer that redirects to HTTPS it
          failed with "something else answers".
        - certificates - the example for Hetzner uses its current API, which needs
          ``lego_url`` and ``HETZNER_API_TOKEN``.
        - cloud_config role - planning a member's documents takes about a second less
          for each machine.
        - cloud_config, netboot - ``netboot_mac`` and the ``mac`` of an interface
          may have colons, hyphens, dots or no separator, also in the modules ``cloud_config``
          and ``cloud_config_apply``.
        - compose - a replica that was taken over from docker compose keeps its host
          name after ``down``. RabbitMQ no longer found its data then.
        - compose files - nested aliases, or files that include each other many times,
          are refused before docker compose starts. Errors about ``.env`` no longer
          quote its values.
        - disaster_recovery.yml - a new machine could lose the route to its own containers,
          if a lost machine had had the same subnet.
        - disaster_recovery.yml - a second run restored etcd and the backups again,
          over what services had written. It now goes on with what is still lost.
        - docker - gets its rules back when ``nftables.service`` is reloaded or restarted.
          Builds and containers of units had lost the outside.
        - drain - The clone of a verification was moved, or made the drain fail. Now
          that verification ends.
        - etcd - Modules wait for an election up to their ``timeout`` while a majority
          of members answers, and not just for five seconds.
        - etcd - The leader's probe of the members made etcd 3.6 log ``invalid auth
          token`` every ten seconds.
        - etcd_wait - the message after a timeout says why etcd could not be read,
          also on a loaded host.
        - figures - the cluster's own requests to a route count neither as requests
          nor as errors, and are not in its access log.
        - firewall, netboot, network - the refusal of a value such as ``192.0.2.7/24``
          names the network that it is in.
        - fleet - a fleetd that is restarted while etcd does not answer stops its
          ``OnPartition=stop`` units when the machine's lease ends.
        - fleet - a unit with ``OnPartition=stop`` on a machine that is cut off no
          longer waits for the stop of units that are ordered after it, which could
          take until it ran on another machine too.
        - fleet - units that fleetd and the supervisor start get sockets instead of
          pipes, which the SELinux policy of Fedora CoreOS does not let through.
        - fleetctl - ``restart`` fails for a unit that dies within a second of its
          start.
        - fleetd - A machine that an upgrade has missed is a notice after an hour.
          The notice of an unhealthy replica names commands of ``flotilla``.
        - fleetd - An answer that etcd refuses is logged, and no longer reported as
          a machine that does not answer.
        - fleetd - a restart, such as that by ``site.yml``, no longer waits for work
          on volumes or an open request. After a minute of that the machine counted
          as lost, and its services were moved. The fleetd of 5.0.0 still waits, so
          upgrade while no backup or move runs.
        - fleetd - a watch that etcd refuses for its token is tried again with a new
          one. After a slow answer of etcd, commands failed with ``user name is empty``.
        - fleetd - when etcd was slow for a second, a machine could carry out a request
          twice, such as a job's start, or its answer could not be read.
        - fleetd - when etcd was slow for a second, a write that it had stored could
          count as refused, or a migration could run twice.
        - flotilla - The hint at ``docker compose down`` is given only for containers
          of docker compose, and traefik gets no warning about networks.
        - flotilla - ``history`` calls a release ``superseded`` whose watch a later
          one has taken over, and ``ps`` shows no next run in the past.
        - flotilla drain takes the name of a machine that is gone, and its dry run
          names the services that pause while their data move.
        - flotilla logs - a wrong pattern is named once, and not as a failure of each
          machine.
        - flotilla restore - the help of ``--time`` no longer says that PostgreSQL
          needs a standby to go back to a second. A backup is enough.
        - flotilla secret set - an ssh key stays usable, a byte order mark is no part
          of a value, and an endless input is refused.
        - flotilla status, flotilla web - replicas that an update has yet to replace
          count as running.
        - flotilla web - Drain moves a service with its volumes, in place of stopping
          it.
        - flotilla web - a connection that goes silent is noticed within seven seconds.
          The page then shows the true age of its data, and logs resume afterwards.
        - flotilla web - a drain shows what is left, and then its end. A machine that
          is gone has a state and Drain. The focus stays at a refresh, templates are
          not shown as stopped services, and the heading names no machine.
        - flotilla web - a search of the log says how many lines match, and leads
          to earlier ones.
        - flotilla, fleetctl - in a folder with inventories of two clusters they ask
          for ``--cluster``, and no longer follow the last ``site.yml``.
        - installation - ``pip install .../src`` leaves no files in the collection,
          so ``ansible-galaxy collection verify`` passes.
        - logs - a line of over 16 KiB, which docker stores in pieces, is one line.
        - network - VLAN tags, IP options and false claims to the gateway are also
          dropped between two containers that have both just started.
        - network - with podman, on a machine without udev such as one in LXC, containers
          no longer lose names and routes for some seconds when another container
          starts or stops.
        - network, docker - a VPN's route ``0.0.0.0/1`` no longer stops ``site.yml``,
          nor does a wider route such as ``10.0.0.0/8`` on a running cluster. A route
          within the network's ranges is only warned of on a machine that has joined.
        - notices - that of a failover ends with its application, and names the command
          that lists what was set aside.
        - ports - a container in another network of docker before 28 gets the answers
          of a replica on its own machine.
        - project files - they could fill etcd, which then took no write from anybody.
          A release whose new files do not fit below 40% of etcd's quota is refused
          before anything is sent.
        - releases - A rollback, and a change that is taken back with fleetctl or
          a module, no longer end before the old version runs again.
        - restore - The password of a database goes back with its data, and the services
          start with it. No other secret gets an older value. The plan names both
          kinds, and ``secret set --previous`` gives the other value.
        - restore - When a machine and its standby's machine are lost together, it
          goes on once you have switched both off and drained them.
        - restore - With two clusters that share a ``target``, it could take the other
          one's backup. A backup now records its cluster.
        - restore - data of another major version than that of the running PostgreSQL
          are refused before anything stops. Data from before a change of the secret
          in ``POSTGRES_PASSWORD`` get its present value at their first start, also
          on a new cluster.
        - restore - what a restore from the standby copy or from a kept copy has undone
          no longer comes back if the data are lost before the next backup.
        - role fleet - with ``fleet_coreos_compat``, a machine that had left the inventory
          kept its user of etcd.
        - rotate_secrets.yml, revoke.yml - they gave up after ten seconds of encrypting
          the stored files again, which large project files exceed.
        - routes - HAProxy 3 no longer warns of a final action for each redirect and
          maintenance page.
        - routes - a request that a service answers with 502 reaches it once, and
          not four times.
        - routes - a request that a service answers with 503 reaches it once, and
          not four times. Give a health check to a service that answers 503 while
          it starts.
        - routes - an idle connection stays open for 60 seconds, and for 620 at a
          port with ``trusted_proxies``. It was closed after 10, so a load balancer
          could answer 502.
        - routes - paths with ``;``, ``\`` or a lone ``%``, and upgrades other than
          WebSocket, reach the service unless its host name or the service has a guard.
        - routes - requests and answers may have 32 KiB of headers in 250 lines. Those
          above 15 KiB, such as the cookies of a single sign-on, got 400 or 502.
        - site.yml - the preflight no longer takes a member of etcd that keeps crashing
          for a closed port, which stopped the play that would mend it.
        - site.yml - where sudo takes a password, the summary suggests a command that
          works. It no longer fails on a temporary file of Python.
        - site.yml no longer fails while it makes etcd's users if etcd has been slow
          to start.
        - standby - a machine whose tunnel has failed gets 45 seconds for a last copy,
          also past the tunnel with mutual TLS, before its application starts from
          the older one.
        - standby - a volume that is emptied no longer overwrites its last full copy,
          which is kept for three days, with a notice.
        - standby - new volumes are made in the pool. Their services were restarted
          seconds after the first start, which could leave a database without a health
          check half initialized.
        - standby, backups - Redis and Valkey without ``appendonly`` save before each
          snapshot, so a copy is as new as its time says. If one cannot, the verdict
          says so.
        - status - a machine that was drained and reset is no longer reported as gone.
        - status - a machine that was installed anew, with its name and address, is
          listed once.
        - supervisor - containers start under docker 29, which refused their MAC address,
          as requests now name a version of its API.
        - supervisor - the containers' network is made again after ``docker network
          prune`` or ``docker system prune``, so a failover to that machine works.
          A machine on which it cannot be made has the fault ``engine``, and is no
          standby.
        - supervisor - the proxy reloads after an update of HAProxy's package, so
          that the update takes effect.
        - units - a ``MemoryReservation`` of hundreds of digits is refused, and no
          traceback.
        - up - A migration that had failed on restored data was never run again.
        - verify - A volume that had files and is empty in the copy fails the verification.
          A machine without room for the clone no longer does.
        - verify - a backup of PostgreSQL is started with its log, so a damaged log
          is found before it is needed.
        - volume cp - All services of the application stopped, and all migrations
          ran again. Now only those of that volume do.
        - volume cp - The volume belonged to the owner of the copied folder afterwards,
          so its service could not write to it.
        - volumes - A volume with project files belongs to its application before
          a container has written to it.
        - volumes - An empty subvolume stayed in the pool when the folder of its only
          volume had been deleted by hand.
        - volumes - Refusals name the service that mounts a volume, and no notice
          names a copy that may not exist.
        - volumes - When a restore of data or of etcd had left a service's volumes
          on two machines, it could start on the old machine without one of them.
          It now waits until ``flotilla volume move`` brings them together.
        - volumes - ``down -v`` also removes what a machine that has just returned
          from a failover sets aside.
      major_changes:
        - With ``backup``, PostgreSQL's log goes to the repository ``TARGET/APPLICATION~log``
          twice a minute, by a receiver beside the database. Any second within ``keep``
          can be restored, and lost data come back with their last commits. A new
          log brings about a backup, if that pauses nothing.
        - 'With ``standby``, a failover of PostgreSQL 15 to 18 loses no acknowledged
          commit. Each commit waits for ``pg_receivewal`` on the standby machine,
          and stalls for some seconds when that machine dies. ``synchronous: false``
          switches it off. A database that runs is not restarted for it, and streams
          from its next start, for which its container is made anew. So run ``flotilla
          restart`` for it once after the upgrade. See ``docs/postgresql.md``.'
        - '``flotilla restore --time`` and ``flotilla up --clone APPLICATION --time``
          give PostgreSQL with a ``standby`` as of any second of the last day. The
          standby machine keeps snapshots and logs for that, in at most a tenth of
          its disk. See ``docs/point-in-time.md``.'
      minor_changes:
        - A shutdown or ``reboot`` typed on a machine begins with a drain of up to
          two minutes, so replicas without data run elsewhere before they stop. The
          machine is not drained when it is back.
        - Backups - ``flotilla backup ls`` and the module ``backup`` give each backup's
          ``verdict``.
        - Backups - ``flotilla up``, ``down`` and ``volume move`` wait for the end
          of a backup's pause.
        - Backups - a default backup reads a snapshot, and stops nothing. Where there
          can be none, only the writers and the services that depend on them pause,
          only for a copy on their machine, and HTTP requests wait. They also wait
          during a restore.
        - Backups - an ``sftp:`` target takes ``ssh_key`` and ``host_key``, which
          all machines get, so backups go on after a move and ``restore`` works on
          a new cluster. A target without them uses root's own setup of ssh, as before.
        - Backups - each backup holds the release and the application's secrets, under
          the repository's password. On a new cluster ``flotilla restore`` and ``flotilla
          up`` need only the project's folder and what opens the repository.
        - Backups - the first one follows the release, and so does one after a change
          of ``dump`` or ``target``.
        - Beside many applications, ``flotilla up``, ``history``, ``ls``, ``status``,
          the page, the scheduler and the supervisor do less work.
        - Commands warn in the last three weeks of their access key, and a key that
          was in use before is a notice of the kind ``access``.
        - Deployments - the plan has a line for each mount that is new or changed,
          which says whether its files are kept, shared and backed up. The modules
          ``deploy`` and ``scale``, and ``--format=json``, return these as ``mounts``.
        - Deployments - the plan, ``--format json`` and the module ``deploy`` list
          the accepted ``losses``.
        - HTTPS - a CA's certificate for a host name that is no longer served is kept
          until it expires, so its return asks for no new one.
        - Jobs - a release records the machines' time zone for a ``schedule`` that
          names none, and the plan prints the next run.
        - Plays no longer cache modules, which reached into Ansible's internals, and
          take about 30 % more processor time for a module's call. You can delete
          ``~/.cache/flotilla/compiled``.
        - PostgreSQL with a synchronous log starts on its standby 2 s after the lease
          of a machine that no longer answers, instead of 10 s. Other services wait
          as before, and so does PostgreSQL if ``partition_grace`` is set.
        - Releases - each has a verdict (proved, failed or unknown) with its evidence,
          in ``history``, ``ls``, ``status``, the page, and as ``verdict`` in JSON
          and in the results of modules. It is unknown if a service listens at no
          port of its ``expose``.
        - Rollbacks - one after ``down`` brings the application back.
        - Rollbacks - one to a renamed volume can be accepted with ``--accept-loss``.
        - Standby - services with a standby run on while etcd has no quorum, as long
          as the standby's machine promises not to take over.
        - The commands use Python's ``http.client``, and start about 20 ms later.
        - '``flotilla init ADDRESS...`` writes what an application''s folder lacks:
          the inventory, ignore rules for its secrets, and ``compose.flotilla.yaml``
          with a standby and proposals for HTTPS and backups. That file is added to
          the folder''s compose file in every deployment, and docker compose does
          not read it.'
        - '``flotilla secret rm`` asks as for any other loss, and takes ``--accept-loss
          secret:NAME``. ``--yes`` and the module''s ``absent`` work as before; a
          request to the API has to accept the loss.'
        - '``flotilla`` and ``fleetctl`` find the cluster in ``.pki`` of the current
          folder or one above. ``--cluster``, ``FLEETCTL_CLUSTER`` and the other ways
          to name one count more.'
        - backup - The module returns the verdict as ``verification``.
        - backup, restore, volume - The modules outlast a fleetd that is away for
          a minute, and return once all machines lead to the replicas.
        - compose - hard links, ACLs and capabilities that the copy of a ``./path``
          lacks get a warning.
        - 'deploy, ``flotilla up --clone`` - any backup, and data that were set aside,
          can be opened as a clone: ``--time`` and ``--from``, or ``clone.time`` and
          ``clone.copy``.'
        - deployments - an image with another major version of PostgreSQL is refused
          before anything stops. With ``--accept-loss version:SERVICE:MAJOR`` the
          data are converted by the two images, and the old ones are set aside. That
          also works on a clone. See ``docs/database.md``.
        - etcd - fleetd defragments the members one at a time. Near the quota it drops
          etcd's history, and it disarms the alarm of a full etcd once there is room.
          For that ``site.yml`` creates the user ``fleet-upkeep``, whose password
          only members have.
        - etcd role - each member saves a snapshot daily, and keeps seven. ``site.yml``,
          the role and ``etcd_backup.yml`` fetch a copy to the folder ``snapshots``
          in ``pki_directory``, which git ignores. ``etcd_backup_fetch_to`` names
          another folder, or with ``""`` none.
        - etcd_discovery - in check mode it returns a token of zeros, which later
          tasks in check mode accept.
        - firewall - ``firewall_allowed`` and ``firewall_hosts`` take ranges such
          as ``192.0.2.7-192.0.2.19``.
        - fleet - a Debian or Ubuntu host whose clock nothing sets gets ``systemd-timesyncd``,
          unless it is a container.
        - fleet - a table of connections that is 80 % full is a notice.
        - fleet - disks are judged every minute, with their inodes and their trend,
          also those of the pool and of another ``data-root``.
        - fleet - security updates that have waited for a week, and a clock that is
          over five seconds off, are notices.
        - fleet - the process that answers a request to a machine starts in less than
          half of the processor time, and commands start faster too.
        - fleetd fetches and decodes only the records that have changed since its
          last request, so commands stay quick beside hundreds of applications.
        - flotilla - a clone with ``--time`` looks for its copy once, and no clone
          has machines keep the images of its source again.
        - flotilla - on Linux, docker compose is started only if its files or the
          environment have changed. Its answers are kept in memory, never on a disk.
        - flotilla drain - ``--dry-run`` lists the services that the drain would leave
          down, and changes nothing.
        - flotilla restore - on a new cluster it asks for the variables of ``backup``,
          and keeps them as secrets. Three commands undo a total loss.
        - flotilla status, status.yml and the page - say whether any one machine may
          die, and what the death of each would cost. The plan of a release warns
          if it makes that worse.
        - flotilla up - machines with docker start no process to tell which images
          they have, and most start none for the preflight.
        - flotilla web - the first screen shows what needs attention, what the death
          of each machine would cost, and the last releases. Each view has an address,
          and fits a phone. Volumes are shown with what would be lost of them, and
          a service can be restarted.
        - flotilla, fleetctl - ``history``, ``ls``, ``audit``, ``notices`` and the
          other lists show times in UTC, and say so. JSON is unchanged.
        - flotilla, fleetctl - commands share one ssh login for up to five minutes,
          unless ssh has a ``ControlPath``, a proxy or forwarded ports. ``--ssh-options='-o
          ControlPath=none'`` switches that off.
        - network - a new cluster gets free ranges if a machine has a route to 10.68.0.0/14
          or 10.67.0.0/16. They are recorded in ``network.json`` beside the secrets.
          A running cluster keeps its ranges.
        - network - a notice names an application whose writes to etcd are refused.
        - network - a service that uses up a machine's disk, inodes, memory or processes
          is killed, named in a notice, and not moved to the next machine. The supervisor
          keeps 256 MiB of the engine's disk and of that of ``/var/lib/flotilla``
          in a folder ``flotilla-reserve``, and frees it for etcd.
        - network - each service has a budget in the journal, so that a flood erases
          no other logs. For that, new containers under docker log to a rotated ``json-file``,
          which the supervisor copies. A container from before the upgrade has no
          budget until it is replaced.
        - network - the kernel spares the proxy when memory runs out, from the proxy's
          next start on.
        - project files - a deployment sends only those pieces of large files and
          folders that the cluster lacks. fleetd's memory no longer grows with them,
          and a release reads no file of another application. All paths together may
          have 60 MB.
        - project files - an application's history keeps 200 MB of them. Beyond that
          its oldest releases leave it, and the plan names those.
        - releases - an application with ``standby`` or ``backup`` keeps a snapshot
          from before a release's migrations for three days. The message of a rollback
          names its ``restore`` command, or says that there is none.
        - restore - The plan names each secret that has been set since the copy was
          made, and the command that brings the earlier value back.
        - secrets - a new value of the secret in ``POSTGRES_PASSWORD`` or ``POSTGRES_PASSWORD_FILE``
          becomes the password in the database, and its clients are replaced at once,
          ahead of migrations. A rollback gives the database the earlier one. The
          release is refused while the database is stopped.
        - standby - PostgreSQL's log is received in ``flotilla-logs`` beside the pool's
          file, which spares each commit a flush of the disk or two.
        - standby - fleetd gives each standby one verdict (proved, failed or unknown),
          which the failover, ``up``, ``volume ls``, ``volume_info``, notices and
          the page read.
        - status - ``flotilla status``, ``status.yml`` and the page show the same
          problems, which fleetd finds. ``--format json`` has them as ``problems``.
        - status.yml - tells the age of the newest snapshot of etcd on the controller,
          and of a daily one that has failed.
        - verify - The cluster verifies the first backup and then one each week, when
          it is at rest and has memory to spare. That downloads the newest backup.
          ``verify.times`` sets other times, or ``never``.
        - volume_info, ``flotilla volume inspect`` - the key ``recovery_windows``.
        - volume_info, ``flotilla volume ls --format json`` - the keys ``loses_no_commit``
          and ``standby_verdict``.
      release_summary: "Most of what 5.0.0 only warned of is now prevented or refused.\
        \ A PostgreSQL with a ``standby`` loses no commit, and can go back to any\
        \ second.\nOne application cannot fill the disk, the log or etcd for the others.\
        \ Three commands undo the loss of all machines. ``flotilla init``\nwrites\
        \ the inventory, and ``flotilla status`` says what the death of each machine\
        \ would cost.\n\nTo upgrade from 5.0.0, which restarts no container and cannot\
        \ be undone:\n\n1. Run ``pip install --upgrade ansible-core netaddr``, and\
        \ install this collection and its ``flotilla``, also in your CI.\n2. Run ``site.yml``,\
        \ and commit ``.pki``.\n3. Run ``from_git.yml`` for each repository.\n4. Run\
        \ ``flotilla up`` for each application. Without a restart, that adds its fences,\
        \ limits of retries and time zones. Until its next release,\n   a missing\
        \ file, list or path, and another project of its name, are not refused as\
        \ losses.\n5. Run ``flotilla restart`` for each PostgreSQL with a ``standby``,\
        \ which then streams its log.\n6. Run ``flotilla backup``. Backups of 5.0.0\
        \ can be restored, but hold no secrets: on a new cluster you set those yourself.\n\
        \nThe porting guide below lists what else may need a change.\n"
      removed_features:
        - The former name of ``service_application``, ``service_group``, is no longer
          refused, but ignored like any unknown variable.
      security_fixes:
        - A cluster's ``.pki`` folder inside a build context or a mounted project
          folder is no longer sent along. The next ``up`` replaces the containers
          that had it. If it held keys that were not encrypted, run ``revoke.yml``.
        - 'A restore of etcd brought back removed access keys. Machines now remember
          the keys that are removed from this version on, and remove them again. ``disaster_recovery.yml``,
          whose machines are new, ends all keys: make them anew.'
        - alarms - the examples of ``fleet_notify_command`` showed their secret in
          the list of processes. If you have copied one, take its new form.
        - compose - a password that is written out in ``command``, ``entrypoint``
          or ``healthcheck`` is encrypted if a URL, an option or a variable of the
          service marks it as one. One that is deployed already stays as it is until
          you change it.
        - compose files - a tab, UTF-16, several documents or an anchor that is defined
          twice no longer hides the application's name, for which a secret was replaced
          by the file's default. Files that ``include`` and ``extends`` name with
          a variable are checked like all others. A file that cannot be read is refused,
          with its line.
        - etcd - versions before 3.5.37, 3.6.18 and 3.7.5 may revoke short leases
          early and let a user go beyond its permissions. Plays and ``flotilla status``
          now warn of them. The bundle has 3.6.18. Other new clusters get 3.6.17,
          the newest release whose checksums the collection has. To upgrade, run ``etcd_upgrade.yml``
          with ``etcd_release_version=3.6.18`` and ``etcd_release_sha256`` from that
          release's ``SHA256SUMS``.
        - logs - a viewer's ``--grep`` searches the masked lines, with a regular expression
          of Python. It searched the journal, and so gave secrets away.
        - routes - two applications that were deployed at the same time could open
          a way around ``allow`` or ``basic_auth``.
        - secrets - what a health check prints of a secret is masked before a replica's
          state is stored in etcd.
    fragments:
      - alarms-arrive.yml
      - another-volume.yml
      - any-second.yml
      - backups.yml
      - bench-postgres.yml
      - bridge-address.yml
      - cheaper-requests.yml
      - cluster-and-units.yml
      - compose-network-drain.yml
      - conflicts.yml
      - copy-back.yml
      - crashing-member.yml
      - data-after-a-failover.yml
      - data-by-machines.yml
      - database-life.yml
      - fast-failover.yml
      - faster-commands.yml
      - faster-postgres.yml
      - first-boot-speed.yml
      - fit-machines.yml
      - fleet-machine-action.yml
      - floors.yml
      - if-a-machine-dies.yml
      - init.yml
      - input.yml
      - last-warnings.yml
      - losses.yml
      - many-applications.yml
      - misleading-notes.yml
      - moving-watches.yml
      - neighbours.yml
      - no-lost-commit.yml
      - once.yml
      - own-state.yml
      - page.yml
      - pidfd.yml
      - plain-ansible-shutdown.yml
      - plain-words.yml
      - pooled-from-the-start.yml
      - ports-and-accounts.yml
      - project-file-pieces.yml
      - promises.yml
      - protocol.yml
      - quick-end.yml
      - ranges.yml
      - release-verdict.yml
      - repeats.yml
      - restored-secrets.yml
      - restored-subnet.yml
      - routes-and-openings.yml
      - running-jobs.yml
      - safe-deployments.yml
      - sftp-and-registries.yml
      - shorter-manual.yml
      - snapshot-backups.yml
      - standby-verdict.yml
      - started-again.yml
      - summary.yml
      - verifications-restores.yml
      - volume-id.yml
      - waiting-moves.yml
      - watch-token.yml
      - wiped-subvolume.yml
    release_date: '2027-01-10'
