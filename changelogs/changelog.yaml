---
ancestor: null
releases:
  1.0.0:
    changes:
      release_summary: 'First release: etcd, docker and fleet on Debian machines,
        from an inventory and one playbook. A cluster that was built from an earlier
        clone is taken over by ``site.yml`` without a restart of units, containers,
        docker or etcd.'
    fragments:
      - 1.0.0.yml
    modules:
      - description: Check, render and migrate what machines read at their first boot.
        name: cloud_config
        namespace: ''
      - description: Bring a running host to the description of its first boot.
        name: cloud_config_apply
        namespace: ''
      - description: Users, roles and permissions of an etcd cluster.
        name: etcd_auth
        namespace: ''
      - description: Tell whether an etcd cluster is whole and healthy, and what a
          host knows of it.
        name: etcd_cluster_info
        namespace: ''
      - description: Make, check and remove tokens of etcd discovery.
        name: etcd_discovery
        namespace: ''
      - description: Write, compare and delete many keys of etcd in one call.
        name: etcd_kv
        namespace: ''
      - description: Read keys of etcd.
        name: etcd_kv_info
        namespace: ''
      - description: Compact and defragment etcd, and disarm its alarms.
        name: etcd_maintenance
        namespace: ''
      - description: Add, promote and remove members of an etcd cluster, and move
          its leadership.
        name: etcd_member
        namespace: ''
      - description: Save, verify and restore snapshots of etcd.
        name: etcd_snapshot
        namespace: ''
      - description: Wait for a key of etcd.
        name: etcd_wait
        namespace: ''
      - description: Remove the users of etcd of machines that left the fleet.
        name: fleet_etcd_users
        namespace: ''
      - description: Drain a machine of a fleet, and set its metadata.
        name: fleet_machine
        namespace: ''
      - description: Read the machines of a fleet.
        name: fleet_machine_info
        namespace: ''
      - description: Store, start, stop and delete units of a fleet.
        name: fleet_unit
        namespace: ''
      - description: Read the units of a fleet.
        name: fleet_unit_info
        namespace: ''
      - description: Read what a cluster has to know about a host.
        name: host_info
        namespace: ''
      - description: Make systemd services match their descriptions.
        name: host_service
        namespace: ''
      - description: Bring container images from an archive to hosts.
        name: image_load
        namespace: ''
      - description: Make authorities on the controller, and sign requests with them.
        name: pki_authority
        namespace: ''
      - description: Keep the keys and certificates of a host, and ask for those that
          are missing.
        name: pki_request
        namespace: ''
      - description: Bring a Python to a host that has none.
        name: python_push
        namespace: ''
    objects:
      role:
        - description: Check hosts and install what every role needs.
          name: bootstrap
          namespace: null
        - description: What machines read at their first boot.
          name: cloud_config
          namespace: null
        - description: A private discovery service for new etcd clusters.
          name: discovery
          namespace: null
        - description: Run docker, or podman in its place.
          name: docker
          namespace: null
        - description: An etcd cluster with mutual TLS.
          name: etcd
          namespace: null
        - description: Restrict the cluster's ports to its hosts.
          name: firewall
          namespace: null
        - description: The fleet daemon and its client.
          name: fleet
          namespace: null
        - description: Machines that boot from the network and install themselves.
          name: netboot
          namespace: null
        - description: Keys and certificates of a cluster.
          name: pki
          namespace: null
        - description: Deploy services made of containers.
          name: service
          namespace: null
    plugins:
      filter:
        - description: The descriptions of many machines, from the inventory.
          name: cloud_config_machines
          namespace: null
      inventory:
        - description: The machines of a cluster, grouped by their metadata.
          name: fleet
          namespace: null
        - description: Machines of a Vagrantfile, as this collection's playbooks want
            them.
          name: vagrant
          namespace: null
      lookup:
        - description: Values of keys of etcd.
          name: etcd
          namespace: null
        - description: All keys of etcd that begin with a prefix.
          name: etcd_prefix
          namespace: null
        - description: Name this run of Ansible, so that a later one can tell that
            it has ended.
          name: this_run
          namespace: null
    release_date: '2026-12-19'
  2.0.0:
    changes:
      breaking_changes:
        - All playbooks fail if their groups have no host, are misspelt, or are left
          out by ``--limit``. They used to exit with 0.
        - Most tasks have new names, and many messages are reworded. Check scripts
          that use ``--start-at-task`` or match the output.
        - '``etcd_backup.yml`` keeps only the newest 30 snapshots in ``etcd_backup_fetch_to``.
          Set ``etcd_backup_fetch_keep=0`` to keep all.'
        - docker role - ``docker_repository_fingerprint`` must have 40 digits, because
          apt itself now enforces it.
        - firewall role - it no longer closes ``fleet_listen``, ``docker_listen``,
          or published ports from 32768 to 60999. To keep them closed, list them in
          ``firewall_ports`` and ``firewall_container_ports``.
        - firewall role - the firewall is on by default. ``site.yml`` closes etcd
          and the ports of replicas to hosts outside the cluster, and etcd to containers.
          List other clients in ``firewall_allowed``, or set ``firewall_enabled=false``.
        - fleet role - ``fleet_agent_ttl`` is ``5s`` by default, not ``30s``. Units
          of a dead machine move within about ten seconds, and units with ``OnPartition=stop``
          stop when their machine has not reached etcd for five seconds. Set it higher
          on an unreliable network.
        - fleet role - a global unit with ``Type=oneshot`` that has finished on a
          machine does not run again when that machine boots. Set ``RemainAfterExit=yes``
          for what every boot needs.
        - fleet role - fleetd no longer waits for docker when a machine boots. Give
          ``After=docker.service`` to your own units that need docker.
        - fleet_unit - fails if a launched unit has no machine, unless ``allow_downtime``
          is set.
        - fleetctl - ``destroy``, and commands for global units, wait until they are
          done unless ``--no-block`` is given. ``stop`` and ``unload`` of a misspelt
          name, and ``submit --replace`` of a launched unit, exit with 1.
        - fleetctl, fleet_machine, ``drain.yml``, ``undrain.yml`` and ``reboot.yml``
          - fail if a unit is down afterwards. The module's option ``allow_downtime``
          accepts that.
        - role fleet - the password of a new machine in etcd is derived from that
          of ``root``, and has no file. Keep ``root.old``.
        - role pki - ``pki_ca_passphrase`` also encrypts new and rotated files in
          ``etcd-users``. Read them with ``ansible-vault view`` or the lookup ``flotilla.cluster.secret``.
        - service role - ``health.from_image``, and ``service_healthy`` in a compose
          file, fail if the image has no health check.
        - service role - a deployment fails, without a rollback, if a replica still
          waits for a lost or drained machine at its end. Set ``service_allow_downtime=true``
          to get a warning instead.
        - service role - machines reach each other's replicas at the TCP ports 62100
          to 62999, and renew certificates at port 2382. Allow both between the machines
          if you have a firewall of your own. Running containers keep their ports
          until they restart.
        - service role - proxies drop ``X-Forwarded-*``, ``Forwarded``, ``X-Real-IP``
          and similar headers that a client sends. If a load balancer or CDN is in
          front, list it in ``trusted_proxies``.
      bugfixes:
        - Plays no longer give machines new keys or passwords when files in ``.pki``
          are missing, damaged or from another cluster. That locked fleetd out of
          etcd, or made the secrets of all services unreadable. The preflight now
          names the files and stops.
        - Quadlets - every named volume and writable folder counts as data, and keeps
          its unit on the machine that has it.
        - Roles no longer remove a package of the machine to install one that they
          need, as happened to ``busybox``.
        - With ansible-core 2.21, tasks of the roles ``etcd`` and ``service`` could
          run on the controller instead of on their host.
        - '``etcd_backup.yml`` could delete the snapshot that it had just saved.'
        - '``etcd_scale.yml`` can replace the leader, and a member that still answers.
          It also opens the firewall for a new host before that joins.'
        - '``reset.yml`` also removes the services of the roles ``discovery`` and
          ``netboot``, and leaves no copy of fleet''s secrets.'
        - ansible-builder could not build an execution environment with this collection,
          because it did not find the file of Python requirements.
        - cloud_config - gateways outside the address's prefix, link-local IPv6 gateways,
          and routes and name servers beside DHCP work in every format. Documents
          for cloud-init that have these change, and so does their instance-id.
        - cloud_config role - no member gets documents when the discovery token cannot
          be fetched. They had a placeholder or an old token.
        - demo.yml - it can kill a local host also when it runs from the installed
          collection.
        - etcd role - a member whose disk is mounted late starts as soon as the disk
          is there.
        - etcd role - a new cluster with more members than Ansible has forks failed
          to start.
        - etcd_snapshot - after etcd was rebuilt empty, its backups no longer remove
          the snapshots of the cluster before it.
        - firewall - on Debian 13 its unit restarted every second, and ``site.yml``
          could fail on that. The ports were closed all the same.
        - fleet - a timer, path or socket that came to a machine before its service
          stayed inactive, and a drain still ended with 0. The timer of a Quadlet
          now follows its service. Any other one reports the missing service, and
          is started when that arrives.
        - fleet - a unit with ``MachineOf`` could start before its peer, while that
          waited for a conflicting unit to stop.
        - fleet - an etcd that is out of space is no longer reported as having no
          quorum.
        - fleet role - a machine that was drained, removed and added again is no longer
          drained.
        - fleet role - a unit could wait forever when systemd merged or cancelled
          its job.
        - fleet role - a unit with the same name as one of the machine's own is refused
          there. Destroying it stopped the machine's unit.
        - fleet role - after ``etcd_restore.yml`` or ``etcd_recover.yml``, fleetd
          could miss changes until etcd had reached its old revision.
        - fleet role - after a power cut, units wait a minute for their own machine
          instead of all starting on the first one that boots.
        - fleet role - units with ``OnPartition=stop`` could run twice when fleetd
          crashed and then hung while it started.
        - service role - a container that somebody else had made was removed when
          a service needed its name.
        - service role - a misspelt ``service_list``, ``service_proxies`` or ``service_compose``
          removed the deployment's units.
        - service role - a replica whose final backup fails stays on its machine with
          its data, and the drain or deployment fails. It used to move and restore
          an older backup. A replica also waits while its repository lacks its newest
          backup, and one that started empty does not prune the earlier backups.
        - service role - a sticky service that was removed and deployed again could
          start with an empty volume on another machine.
        - service role - in a playbook that first creates the cluster, the role records
          its packages for machines that join later in the first run, and the second
          run changes nothing.
      major_changes:
        - Compose files and Swarm's stack files run on the cluster, with the playbook
          ``compose.yml`` or ``service_compose`` of role ``service``. Images with
          ``build`` are built on one machine and copied to the others.
        - Podman's Quadlets are units of fleet. ``fleetctl start FOLDER/`` and the
          playbook ``quadlets.yml`` run a folder of them.
        - The cluster's secrets can be kept in git. New ones are encrypted with ``pki_ca_passphrase``
          or the vault password of the run, a ``.gitignore`` hides those that are
          plain, and the playbook ``encrypt_secrets.yml`` encrypts existing ones.
          Only creating and rotating secrets needs a writable project; adding a machine
          does not.
        - With the playbook ``from_git.yml``, the cluster deploys a branch of a git
          repository whenever it changes, and takes back a version that fails.
        - Your own Molecule scenarios can get a throw-away cluster from the installed
          collection, on local hosts or with the docker and podman drivers. The module
          ``machine_power`` and the pytest fixture ``cluster`` kill machines and query
          fleet. See ``docs/molecule.md`` and ``examples/project``.
        - pki role - machines renew their certificates by themselves, without restarting
          a service. To enable this on a cluster that does not do so yet, run ``rotate_certs.yml
          -e rotate_certs_authorities=true`` once.
        - service role - ``backup`` saves volumes with restic. With ``restore``, a
          replica whose machine is lost starts on another one with its last backup.
          The playbook ``volume_restore.yml`` restores an earlier backup.
        - service role - an update or a drain starts the new replica, and waits until
          it is healthy, before it stops the old one. Replicas that write to a volume
          are the exception.
        - service role - containers reach other services by name on any machine (``uses``).
          Passwords and other files are stored encrypted in the cluster (``files``,
          ``secret_environment``).
        - service role - proxies serve HTTPS, with certificates from an ACME authority
          such as Let's Encrypt, or with your own.
      minor_changes:
        - Plays with pipelining are faster. The controller keeps packed modules in
          ``~/.cache/flotilla/compiled``, and with pipelining hosts keep their bytecode
          in ``/run/flotilla/bytecode``. Both can be deleted at any time.
        - The collection no longer needs ``community.crypto``, nor the Python package
          ``netaddr``. ``meta/execution-environment.yml`` names all that the controller
          needs, including system packages.
        - The documentation has pages on installation and operations, and ``make site``
          builds it into a web site.
        - The example inventory is now ``examples/inventory/hosts.yml``, and part
          of the installed collection.
        - The playbook ``recover_secrets.yml`` rebuilds a lost ``.pki`` from the machines,
          and ``rotate_secrets.yml`` replaces the secrets that machines share. Neither
          restarts a unit.
        - The preflight of ``site.yml`` warns of misspelt variables, such as ``fleet_metdata``.
        - '``etcd_backup.yml`` defragments a database of which half is unused.'
        - '``site.yml`` adds the user as whom Ansible logs in to the group ``fleet``,
          if that user has sudo without a password. It also writes ``fleetctl.conf``,
          with which ``fleetctl --cluster`` reaches the cluster from your own computer.'
        - bootstrap role - ``bootstrap_package_names`` gives the names of packages
          on a distribution that the roles do not know.
        - docker role - images that services no longer use are removed after a week.
          Old versions of etcd and fleet are removed, too.
        - etcd_auth - changes passwords (``update_password``), and removes users and
          roles (``state``).
        - etcd_cluster_info - returns ``restart_order``, the members with the leader
          last.
        - etcd_snapshot - ``keep`` and ``keep_patterns`` remove old snapshots.
        - fleet role - ``[X-Fleet]`` has the new keys ``StartFirst`` and ``UpdateBy``.
          Changing where a unit may run does not restart it.
        - fleet role - machines take turns with ``unattended-upgrades``, and reboot
          one at a time within ``fleet_reboot_window``.
        - fleet role - the cluster reports what needs attention in ``fleetctl notices``,
          at logins, in ``/metrics``, and through ``fleet_notify_command``. ``examples/monitoring``
          has Prometheus with alerts and a dashboard.
        - fleetctl - new commands ``events``, ``exec``, ``explain``, ``list-files``,
          ``notices``, ``top``, ``volumes`` and ``web``, which shows the cluster in
          a browser.
        - fleetctl - shows and accepts host names for machines. A service's name stands
          for all its replicas, and ``journal`` merges their logs.
        - pki role - new certificate authorities are valid for 30 years, not 10, and
          ``site.yml`` renews them in the last third of that time. ``etcd_check.yml``
          reports one that expires within a year, not within 90 days.
        - playbook site - has the tags ``bootstrap``, ``pki``, ``etcd``, ``docker``,
          ``fleet`` and ``firewall``. The preflight always runs, and refuses a selection
          that cannot work.
        - playbook site - shows only the steps that are due, prints a line every 20
          seconds during long tasks, and ends with a summary and the next step.
        - role pki - ``pki_secrets`` takes the cluster's secrets from variables and
          lookups.
        - role pki - a play that would create secrets in a read-only folder, in AWX,
          or with ``pki_read_only`` stops before it changes a host. One that creates
          certificate authorities says so, and where.
        - roles - each README lists the files, units and ports that the role owns.
        - roles cloud_config, etcd, netboot - git ignores the documents, keys, tokens
          and plain secrets that they write on the controller.
        - service role - a change of ``service_proxies`` reloads HAProxy instead of
          restarting it.
        - service role - a port that another program or deployment uses is refused
          before anything changes, and a container that docker refuses fails the play
          within seconds, with docker's message.
        - service role - new keys ``after``, ``once``, ``health.start_period`` and
          ``health.from_image``. ``announce`` takes several ports.
      release_summary: 'The cluster now runs whole applications: compose files and
        Quadlets, with names for services, secrets, HTTPS, backups and updates

        without downtime. It renews its certificates, reboots its machines and reports
        problems by itself. The collection and fleet now share

        one version number.


        To upgrade, read the breaking changes, install this version, and run ``site.yml``
        before any other playbook. Units and containers keep

        running. The next deployment may replace the replicas of a service once, by
        a rolling update. Clones called themselves 1.0.0 until this

        release, so yours may have some of these changes already.

        '
      removed_features:
        - All filters except ``cloud_config_machines``, and the lookups ``file_texts``,
          ``file_tree``, ``kept_passwords``, ``rendered`` and ``value_problems``.
          They were made for the collection's own roles. In place of ``service_plan``,
          run role ``service`` with ``--check --diff``; in place of ``cluster_members``,
          use ``fleet_machine_info`` or ``etcd_cluster_info``.
        - etcd_role, etcd_user - use the options ``roles`` and ``users`` of ``etcd_auth``,
          where ``new_password`` is called ``password``.
        - fleet role - it no longer installs CoreOS's original fleet. Remove ``fleet_source``
          and the variables ``fleet_release_*``.
        - service role - proxies can no longer be nginx. Remove ``program`` from ``service_proxies``,
          and rewrite a ``template`` for HAProxy.
      security_fixes:
        - A compose file with a service that it does not publish is refused while
          a machine lacks the cluster's firewall, as after an upgrade of the collection
          without ``site.yml``.
        - Removing a stolen machine from the inventory does not revoke its access.
          The new playbook ``revoke.yml`` does, and also replaces the secrets that
          machines share. Run it once if you have ever lost a machine that was not
          reset. If you ran an earlier ``revoke.yml``, run ``rotate_secrets.yml``.
        - Tasks on the controller never use sudo, whatever ``ansible_become`` says.
        - With more hosts than Ansible has forks, a machine that had left the cluster
          kept its user in etcd.
        - '``etcd_backup.yml`` with a relative ``etcd_backup_fetch_to`` put snapshots,
          which hold secrets, into the collection''s folder ``playbooks``. Delete
          any that are there. The copy on the controller is now private from its first
          byte.'
        - '``from_git.yml`` could deploy another branch or tag whose name ended like
          that of the named branch. With ``git_signers``, it now also refuses a commit
          that does not descend from the running one, unless ``git_rollback`` allows
          it. Run ``from_git.yml`` again to update a job that exists.'
        - firewall role - a host on the same network could reach services through
          the proxy for names, or at a container's own address. The rules are now
          also restored after ``flush ruleset``.
        - image_build - a failed build no longer prints its build arguments.
        - pki role - a ``pki_host_directory`` that holds private files of other programs
          is refused. It used to be opened to all users.
        - service role - backups and restores no longer follow symbolic links that
          a container has put into its volumes.
        - service role - values of variables in ``command``, ``entrypoint``, ``healthcheck``,
          labels, ``logging.options`` and ``driver_opts`` of a compose file no longer
          appear in unit files. Deploy such files again.
    fragments:
      - 2.0.0.yml
      - compiled.yml
      - execution-environment.yml
      - firewall-required.yml
      - molecule.yml
      - secrets-in-git.yml
      - service-after-site.yml
      - site-output.yml
      - snapshots-ahead.yml
      - timers.yml
    modules:
      - description: Decide what each host of a cluster gets.
        name: cluster_plan
        namespace: ''
      - description: Make one decision about a host, for the roles of this collection.
        name: decision
        namespace: ''
      - description: Set the password of etcd's user root without knowing the old
          one.
        name: etcd_root_password
        namespace: ''
      - description: Store passwords and other files for units of a fleet.
        name: fleet_file
        namespace: ''
      - description: Build a container image on one host from a folder of the controller.
        name: image_build
        namespace: ''
      - description: Kill or start test machines.
        name: machine_power
        namespace: ''
      - description: Create, prepare or destroy the machines of a Molecule scenario.
        name: molecule_cluster
        namespace: ''
      - description: Run a slow module, and show that it is still running.
        name: with_progress
        namespace: ''
    plugins:
      connection:
        - description: Run tasks on the controller as the user who runs Ansible.
          name: controller
          namespace: null
      lookup:
        - description: The folder in which hosts have keys and certificates by default.
          name: default_pki_directory
          namespace: null
        - description: One of the cluster's secrets on the controller.
          name: secret
          namespace: null
    release_date: '2026-12-26'
  2.1.0:
    changes:
      breaking_changes:
        - compose files - machines fetch built images from one another. A firewall
          of your own must allow the TCP ports 62100 to 62999 between them.
        - fleetctl - the Python package is now ``flotilla``, in the folder ``src``.
          Run ``pipx install --force ./src``.
        - role service - ``pull=always`` looks a tag up at each deployment, and no
          longer at each start of a container. ``docker ps`` shows the digest of an
          image; its name is in the label ``flotilla.image``.
        - role service - a play that changes something waits 30 seconds more, while
          the cluster watches the new replicas. ``service_monitor`` sets the time,
          and ``service_wait=false`` returns at once.
        - role service - a replica without a health check is up only when it listens
          on one of its TCP ports. For one that does not, set ``wait_for_ports`` to
          an empty list.
        - role service - deployments need fleet 2.1.0 on all machines. Run ``site.yml``
          first, and then ``from_git.yml`` for each repository.
        - role service - earlier versions of passwords and other files stay in the
          cluster, encrypted, for as long as one of the ten releases has them.
      bugfixes:
        - compose files - a port that is published for TCP and for UDP, as 443 of
          Caddy, answers by TCP too. Such a service is updated once.
        - image_load - an archive that gzip has compressed is loaded on Debian 12's
          podman too.
        - role service - a deployment ends only when the proxies send requests to
          the new replicas.
        - role service - the update of a global service is no longer rolled back if
          it takes more than ten seconds.
      major_changes:
        - fleetd - a deployment is a release in etcd, with the digests of its images
          and the versions of its files. The cluster finishes it or rolls it back
          without the client, and keeps the last ten.
        - flotilla - the new command deploys and operates compose files with ``up``,
          ``ps``, ``logs``, ``exec``, ``run``, ``restart``, ``stop``, ``start``, ``scale``,
          ``pull``, ``down``, ``ls``, ``history`` and ``rollback``. It is installed
          with ``fleetctl``.
      minor_changes:
        - compose files - ``network_mode``, ``pid`` and ``ipc`` may name a service,
          as may the new key ``namespaces`` of role service.
        - compose files - a built image goes from machine to machine without the layers
          that the receiver has, also to one that joins later. The git job builds
          images too.
        - compose files - docker compose is downloaded on Linux if there is none of
          version 2 or later.
        - compose files - files may have 16 MB, and those of a folder without ``:ro``
          are writable (key ``writable`` of ``files``).
        - deployments from git - compose files and Quadlets need no Ansible on the
          machines, and the job sees the volumes of all machines.
        - fleetctl web - the page lists applications and their releases.
        - role service - the new ``service_monitor``, ``service_wait`` and ``service_pull``,
          and the keys ``monitor`` and ``wait_for_ports``.
      release_summary: The cluster knows applications and their releases, and the
        command ``flotilla`` deploys and operates them with docker compose's verbs.
        Run ``site.yml`` before the next deployment. It adopts running deployments
        as release 1, and restarts no container.
    fragments:
      - applications.yml
      - global-update.yml
      - proxies-and-podman.yml
      - releases.yml
      - tcp-beside-udp.yml
    modules:
      - description: Deploy an application from compose files and service descriptions.
        name: deploy
        namespace: ''
      - description: Send requests to fleet's HTTP API, for the module deploy.
        name: fleet_request
        namespace: ''
    release_date: '2026-12-27'
  3.0.0:
    changes:
      breaking_changes:
        - Deployments need the network. After ``site.yml``, which restarts no container,
          move a running cluster over with the playbook ``flotilla.cluster.network``.
          Machines must reach one another at UDP port 51871. A playbook of your own
          needs role ``network`` after role ``fleet``. Machines with rootless docker
          cannot join, and so run no applications.
        - service - applications no longer reach one another unless they share a network
          or say ``uses``, and ``uses`` no longer reaches what a unit of your own
          announces.
        - service - containers write to the journal through the engine, and no longer
          to ``json-file`` logs, unless the service or ``daemon.json`` names a log
          driver.
        - service - services with one replica now prefer one machine, and all services
          of an application run on the machine of one that mounts docker's socket.
      bugfixes:
        - service - a network that was gone for a second no longer closes connections
          through a proxy.
        - service - a replica with ``restart=on-failure`` that was killed, as for
          lack of memory, stayed down and was shown as active. Compose services without
          ports and without ``restart`` were among these.
        - service - journald dropped the output of a container after a burst, as ``LogRateLimitIntervalSec=0``
          has no effect in a unit.
        - status.yml failed for every machine with podman.
      major_changes:
        - network - the new role joins the machines by WireGuard. It is part of ``site.yml``,
          and on by default for new clusters.
        - service - names, networks and isolation are those of docker compose. Nothing
          is guessed from a compose file any more, and no proxy, sidekick or supervisor
          runs for an application or a container.
      minor_changes:
        - A drained machine goes on serving published ports, as its proxy is no unit
          of fleet any more.
        - A machine behind 1:1 NAT can be given by its outer address.
        - fleet - units with the same ``Affinity=`` prefer one machine.
        - flotilla - ``flotilla network`` shows each pair of machines, and why a name
          does not answer. ``status.yml`` shows the pairs too.
        - service - several applications can serve host names at ports 80 and 443,
          also by ``listen`` under ``x-flotilla``.
      release_summary: One private network. Services reach one another by name at
        any port, applications are kept apart, traffic between machines is encrypted,
        and one proxy on each machine serves all applications.
    fragments:
      - network-fixes.yml
      - network.yml
    modules:
      - description: Move the applications of version 2 into the cluster's network.
        name: network_move
        namespace: ''
      - description: Test that machines reach one another at a UDP port.
        name: network_probe
        namespace: ''
    objects:
      role:
        - description: Join the machines in one private network for containers.
          name: network
          namespace: null
    release_date: '2026-12-27'
  3.1.0:
    changes:
      breaking_changes:
        - '``fleetctl drain`` and ``drain.yml`` move the volumes of the machine''s
          units. Give ``--keep-volumes`` or ``drain_volumes=false`` before a reboot;
          ``reboot.yml`` and the module ``fleet_machine`` move none by default.'
        - service - ``--new-volumes`` no longer frees a service from a dead machine.
          ``flotilla volume rm`` does.
        - service - a deployment is refused if a service would get an empty volume
          where it has had data, or for a project folder that cannot be copied, unless
          ``--new-volumes`` is given; and if it names another application's volume
          that is not declared as external.
        - service - a replica that has been healthy and fails its health check is
          restarted. Set ``restart_unhealthy`` to false to keep it running.
        - service - a single replica gets a volume for each ``VOLUME`` of its image,
          which replaces its container once at the next deployment. As before, that
          replacement loses what the old container has there.
        - service, Quadlets - what has a volume or a writable folder waits for its
          machine, instead of starting empty on another one. Set ``constraints.sticky``
          to false, or ``Sticky=false``, where the data may be lost.
      bugfixes:
        - compose - a port with ``mode`` ``host`` is no longer refused because a program
          has it on a machine where the service does not run.
        - compose - a writable project folder is the same folder for all services
          that mount it, or a folder inside it.
        - fleet - proxies keep the replicas that they know when a stall of etcd has
          ended all leases.
        - fleetctl - a Quadlet that names another one by podman's name is no longer
          started before that one.
        - network - ``reset.yml`` no longer leaves the socket of the network service
          behind.
        - network - an ``internal`` service reaches a service with ``network_mode``
          ``host`` that it ``uses``.
        - network - open connections are no longer reset while a tunnel restarts.
        - playbooks - ``status.yml`` no longer waits for ever for a docker that hangs.
        - service - a host that gets no new certificate is a notice, and no longer
          fails the deployments of its application.
        - service - renaming a service, or giving it a volume of another one, no longer
          starts it empty on another machine.
        - service - the update of a service without published ports and health check
          waits until the new version listens where the old one did.
        - service - with podman, a missing volume is no longer taken for another one
          whose name begins with its own, by backups and removals.
      major_changes:
        - fleet - ``Data=`` in ``[X-Fleet]`` names a volume or folder that decides
          where a unit runs. A unit does not start if that is gone.
        - fleet - replicas leave a machine whose engine, disk or tunnels do not work,
          and one that keeps failing is tried on other machines; see ``docs/self-healing.md``.
        - flotilla - ``up --adopt`` (``service_adopt``) takes an application over
          from docker compose on one of the machines, with its data.
        - flotilla - ``volume ls``, ``inspect``, ``move``, ``cp``, ``rm`` and ``restore``;
          see ``docs/volumes.md``.
        - playbooks - ``disaster_recovery.yml`` rebuilds a lost cluster on new machines,
          from its secrets, a snapshot and the backups.
        - service - ``etcd`` gives a service its application's own keys in etcd; ``examples/patroni``
          runs PostgreSQL on that.
        - service - ``floating`` keeps an address at a machine whose proxy works,
          by keepalived or by a hoster's command.
        - service - ``listen`` has paths, wildcard hosts, redirects, time-outs, gRPC,
          allowed addresses, passwords, a maintenance page and an access log; ``acme``
          has DNS challenges. See ``docs/routes.md``.
        - service - ``standby`` keeps a copy of an application's volumes on a second
          machine, and starts it there when its own dies; see ``docs/standby.md``.
      minor_changes:
        - fleet, network - machines get the packages btrfs-progs and python3-h2.
        - fleet_machine_info - returns ``faults``.
        - flotilla - ``volume restore`` restores on another machine if the volume's
          own is down, and has ``--lost`` and ``--standby``.
      release_summary: The cluster has a record of each volume, runs services and
        Quadlets where their data are, and moves volumes between machines. Run ``site.yml``
        before the next deployment. Applications get their records when they are deployed
        again.
      security_fixes:
        - network - traffic to a service with ``network_mode`` ``host`` goes through
          the encrypted tunnels. The service has to listen at 0.0.0.0.
    fragments:
      - healing.yml
      - network-fixes.yml
      - standby.yml
      - volumes.yml
    modules:
      - description: Move a volume of a cluster to another machine, or remove it.
        name: volume
        namespace: ''
      - description: Read where the volumes of a cluster are.
        name: volume_info
        namespace: ''
    release_date: '2026-12-28'
  4.0.0:
    changes:
      bugfixes:
        - cloud_config - a member's documents no longer count on a release of etcd,
          which nothing installed, if the controller can download one.
        - cloud_config - a member's first boot installs no kernel as a recommendation
          of ``wireguard-tools``, and disables the service of the package ``haproxy``,
          as ``site.yml`` does.
        - cloud_config - in an Ignition document, units without ``[Install]`` get
          a preset, without which Fedora CoreOS does not start them.
        - etcd - a member of etcd 3.4 that had been cut off forced elections when
          it came back, which could stop the ``OnPartition=stop`` units of healthy
          machines. Members now run with ``--pre-vote``; ``site.yml`` restarts them
          for it, one at a time.
        - firewall - a floating address is no longer taken for an address of the host
          that has it.
        - fleet - a database with a standby could stay read-only after its disk had
          been full for a few seconds.
        - fleet - a restart of fleetd that took more than five seconds restarted ``single``
          replicas and applications with a standby.
        - fleet - the ``OnPartition=stop`` units of a fleetd that hangs are stopped
          sooner, and also if fleetd's libraries cannot be loaded.
        - fleet - the move of a large volume by snapshots could fail with "Extra data".
        - fleet - the standby copy of a volume that was just removed could count as
          that of a new volume of the same name.
        - fleet - when a drain fails to move a volume, its services run on. They stayed
          down until ``undrain``.
        - host_service - with systemd 257, a play restarted all services of a machine
          whose systemd had not been reloaded since the boot, once fleet had started
          a unit there.
        - reset.yml - a ``docker.socket`` that started docker on demand does so again
          afterwards. It was left disabled.
        - reset.yml - the data of etcd and the cluster's keys are removed whichever
          of the roles a host has had.
        - service - a container that an update has replaced is stopped on time. It
          could run for a minute longer.
        - service - a replica whose volume was removed between a crash and its restart
          no longer starts empty.
        - service - an empty ``allow`` or ``basic_auth`` is refused. It left its route
          open.
        - service - services of a compose file may share a floating address, and take
          ``tls`` from a variable.
        - service - with podman a missing folder of the machine is created, as with
          docker. The service did not start.
        - site.yml - the commands that the summary suggests have the run's options
          for the vault and for logging in.
      major_changes:
        - bootstrap - ``bootstrap_bundle`` installs Python and all other programs
          below ``/opt``; ``make bundle`` builds it. Flatcar and Fedora CoreOS are
          accepted with it, and were tested on a stand-in only.
        - fleet - takes over from locksmith on Flatcar, and answers Zincati by the
          FleetLock protocol.
      minor_changes:
        - cloud_config - ``cloud_config_bundle_url`` lets a machine with Ignition
          join at its first boot; descriptions take ``downloads``.
        - fleet - an application with a standby loses nothing when its machine is
          shut down by hand, or when docker or podman breaks there.
        - fleet - standby copies are compressed, which shortens the pause of a move.
          Machines get the package zstd.
        - service - ``before_move`` runs a command, such as a checkpoint, that shortens
          the pause of a move.
        - site.yml - on a host whose ``/usr`` is read-only, programs go below ``/opt``.
        - volume - ``copy_of`` fills a new volume, and ``restore_from`` brings that
          of a lost machine up on another.
      release_summary: The cluster runs on Flatcar and Fedora CoreOS, with its programs
        from one bundle, and reboots them for their updates one drained machine at
        a time.
      removed_features:
        - python_push - the module, the playbook ``python.yml``, the entry point ``python``
          and the variables ``bootstrap_python_*`` are gone. Set ``bootstrap_bundle``
          instead.
    fragments:
      - immutable.yml
      - last-copy.yml
      - last.yml
      - podman-folders.yml
      - release-tests.yml
      - removed-volume.yml
      - volumes-and-routes.yml
    modules:
      - description: Install Python and the cluster's programs on a host that has
          no package manager.
        name: bundle
        namespace: ''
    release_date: '2026-12-29'
