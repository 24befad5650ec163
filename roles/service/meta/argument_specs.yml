---
argument_specs:
  main:
    short_description: Deploy services made of containers
    description:
      - Runs container images as replicated services, with rolling updates and automatic rollback.
      - An update moves to the next replica once the previous one is up. Services that are no longer listed are removed once all
        others are up. If a replica does not come up, all units of this run are rolled back.
    options:
      # Keys have entries of their own, below: Ansible would print all of them for each host when one is misspelt.
      service_list:
        description: The services.
        type: list
        elements: dict
        default: []
      service_compose:
        description: Compose files on the controller, or folders with C(compose.yaml), whose services belong to the
          deployment as well. Several are merged. Paths are relative to the playbook.
        type: list
        elements: str
        default: []
      service_compose_variables:
        description: >-
          Values of variables in these files, such as passwords from Ansible Vault, in addition to those from the environment
          and from the file C(.env).
        type: dict
        default: {}
      service_proxies:
        description:
          - Ports and host names that the proxy of each machine that matches serves, with the announced services that they lead to.
        type: list
        elements: dict
        default: []
      service_backup:
        description: Where and when all data of the application are backed up. It replaces C(x-flotilla.backup) of a compose file.
        type: dict
        default: {}
      service_verify:
        description: How and when its standby copy and its backups are verified. It replaces C(x-flotilla.verify) of a compose file.
        type: dict
        default: {}
      service_builds:
        description: Whether the images that these files describe with C(build) may be built.
        type: bool
        default: true
      service_accept_losses:
        description: The losses with which a deployment goes on, by the names that its refusal gives, such as
          V(protection:backup), or by their kinds, such as V(service).
        type: list
        elements: str
        default: []
      service_new_volumes:
        description: The same as V(data) in O(service_accept_losses).
        type: bool
        default: false
      service_adopt:
        description: Whether to take the application over from docker compose on one of the machines, with its data.
        type: bool
        default: false
      service_application:
        description: Name of the application, which no other playbook uses. A unit of this application whose service is not in
          the list any more is removed. It is required except with C(service_compose), where the default is the name that docker
          compose gives to the files.
        type: str
        default: ""
      service_state:
        description: V(absent) removes the whole application. Its volumes, history and certificates stay.
        type: str
        choices: [present, absent]
        default: present
      service_timeout:
        description: Timeout per replica, in seconds, or the longest C(start_timeout) of a service if that is more. Restarts
          whenever another replica becomes ready.
        type: int
        default: 300
      service_pull:
        description: >-
          When tags are looked up in their registries, for all services: V(missing), V(always) or V(never). By default each
          service says so.
        type: str
        choices: ["", missing, always, never]
        default: ""
      service_monitor:
        description: Seconds for which the cluster watches new replicas, for services that do not say so themselves. If one
          fails, the release is rolled back.
        type: int
        default: 30
      service_wait:
        description: Whether the play waits for the end of that watch. It always waits until all replicas are up.
        type: bool
        default: true
      service_rollback:
        description: Whether to roll back when a service does not come up.
        type: bool
        default: true
      service_allow_downtime:
        description: Whether the play succeeds although a replica that was waiting for its machine before still does.
        type: bool
        default: false
  # keys: written by `make docs` from src/flotilla/spec
  service_list:
    short_description: Keys of a service in service_list
    description: >-
      What each dictionary in C(service_list) may have. Tasks cannot include this entry point.
    options:
      name:
        description: >-
          Name of the service. Its units are called C(NAME@1.service) and so on, or C(NAME.service) when it is global.
        type: str
        required: true
      image:
        description: >-
          The image, with its tag or digest. A release runs the digest that the tag stands for when it is made.
        type: str
        required: true
      command:
        description: >-
          Command in the container, as a list of arguments. The default is the image's own.
        type: list
        elements: str
      replicas:
        description: >-
          Number of replicas. The default is 1. They are spread over the machines.
        type: int
      global:
        description: >-
          Whether one replica runs on each machine that matches, including machines that join later.
        type: bool
        default: false
      ports:
        description: >-
          Ports to publish, as V(CONTAINER), V(HOST:CONTAINER) or V(ADDRESS:HOST:CONTAINER), optionally followed by
          V(/udp). Containers that use the same host port never share a machine. A bare number that is also in
          C(announce) is not published; V(80/tcp) is open to everybody, at a port that the engine chooses.
        type: list
        elements: str
      announce:
        description: >-
          Container ports to register for proxies (C(service_proxies)) and for C(fleetctl follow) while a replica is up.
          Other services need none. A single port can be a plain number.
        type: list
        elements: int
      networks:
        description: >-
          Maps each network that it is in to a list of its further names there. Services of one network reach one
          another by name, at any port and from any machine, also those of other applications. The default is
          C(APPLICATION_default).
        type: dict
      endpoint_mode:
        description: >-
          What its names resolve to: one address that never changes (V(vip)), or those of its replicas (V(dnsrr)), for
          programs that compare the address of a caller with a name.
        type: str
        choices: ["vip", "dnsrr"]
        default: "vip"
      internal:
        description: >-
          Whether its containers reach nothing but other services.
        type: bool
        default: false
      uses:
        description: >-
          Services beyond its networks that its containers reach by name, of any application, such as V(shop-db).
          V(database=shop-db) gives one another name.
        type: list
        elements: str
      etcd:
        description: >-
          Whether its containers get etcd's API, for configuration, locks and leader election, at the address in their
          variables C(ETCD_ENDPOINTS) and C(ETCDCTL_ENDPOINTS). They see only the keys of their own application.
        type: bool
        default: false
      cloud_metadata:
        description: >-
          Whether its containers reach the metadata service of the machine's cloud, such as 169.254.169.254. It hands
          out the machine's credentials, and its user-data.
        type: bool
        default: false
      files:
        description: >-
          Passwords and other files in the containers. They are encrypted in the cluster, and in memory on the machine
          that runs a replica. Changed content makes a new version, which is rolled out and rolled back like an image.
        type: list
        elements: dict
        options:
          path:
            description: >-
              Where containers see it, such as V(/run/secrets/db).
            type: str
            required: true
          content:
            description: >-
              Its content, at most 16 MB.
            type: str
            required: true
            no_log: true
          mode:
            description: >-
              Its mode. It belongs to root.
            type: str
            default: "0444"
      schedule:
        description: >-
          A systemd calendar event, such as V(daily) or V(*-*-* 03:30:00), at which the container runs to completion, on
          one machine or on each (C(global)). Its unit is called C(NAME.service), its timer C(NAME.timer).
        type: str
      time_limit:
        description: >-
          How long a run of a job with C(schedule) may take, such as V(90s), V(15m) or V(2d). It is then stopped, and
          counts as failed.
        type: str
        default: "12h"
      environment:
        description: >-
          Environment variables. Deployers can read them in releases; passwords belong in C(secret_environment). Write
          V("true") and V("") in quotes, or YAML does not read them as strings.
        type: dict
      secret_environment:
        description: >-
          Environment variables with passwords, for images that cannot read them from a file. They are stored and rolled
          out like C(files), and C(docker inspect) shows them. Each value is a single line, and C(%) is literal.
        type: dict
      environment_files:
        description: >-
          Environment files on the machines, with one C(KEY=VALUE) per line. Replicas that were started before one of
          their files changed are restarted, one after the other.
        type: list
        elements: str
      volumes:
        description: >-
          Volumes, as V(NAME:/PATH) or V(/HOST/PATH:/PATH:ro). The service runs where they are, with all others that use
          them. A single replica also gets a volume for each C(VOLUME) of its image.
        type: list
        elements: str
      external_volumes:
        description: >-
          Names of those of its volumes that belong to another application, or to none. They are never removed with this
          one.
        type: list
        elements: str
      dump:
        description: >-
          How backups read its database while it runs. V(postgres) takes a base backup of PostgreSQL. Otherwise it maps
          a folder to a shell command in the container that prints a tar archive, which is saved in place of the files
          that it has. The folder's other files are saved as they are.
        type: raw
      standby:
        description: >-
          Interval, such as V(1m) or V(30s), at which all volumes of the application are copied to another machine. When
          their machine dies, their services start there, and lose what was written since, except for the commits of
          PostgreSQL. They are stopped while their machine is cut off. The volumes are then on btrfs, where a database
          commits more slowly.
        type: str
      synchronous:
        description: >-
          Whether the commits of PostgreSQL wait for the standby machine, so that a failover loses none. V(false) at one
          service with a volume holds for its whole application.
        type: bool
        default: true
      before_move:
        description: >-
          A shell command that runs in the container shortly before it is stopped for a move of its volumes, such as
          V(psql -U postgres -c CHECKPOINT). What it writes is copied while the service still answers. If it fails, the
          pause is only longer.
        type: str
      health:
        description: >-
          Health check. Without one, that of the image counts, or else C(wait_for_ports). An unhealthy new version is
          abandoned, and the previous one keeps running.
        type: dict
        options:
          command:
            description: >-
              Command in the container, which exits with 0 when healthy. A string runs in the container's shell; a list
              needs no shell.
            type: raw
          from_image:
            description: >-
              In place of C(command), whether to wait for the image's own health check, with its own timing. An image
              without one fails.
            type: bool
            default: false
          interval:
            description: >-
              Seconds between two checks.
            type: int
            default: 5
          timeout:
            description: >-
              Seconds that a check may take.
            type: int
            default: 5
          retries:
            description: >-
              How many checks in a row have to fail before a replica counts as unhealthy.
            type: int
            default: 3
          start_period:
            description: >-
              Seconds in which failed checks of a new version do not count.
            type: int
      constraints:
        description: >-
          Where replicas may run. For a global service only C(metadata) and C(conflicts) apply.
        type: dict
        options:
          metadata:
            description: >-
              C(KEY=VALUE) of a machine's metadata. With several values for a key, any one of them matches.
            type: list
            elements: str
          machine_id:
            description: >-
              Id of the machine, or a prefix of it.
            type: str
          machine_of:
            description: >-
              Unit on whose machine it runs.
            type: str
          conflicts:
            description: >-
              Units, as patterns, with which it shares no machine.
            type: list
            elements: str
          spread_by:
            description: >-
              Key of the machines' metadata over whose values replicas are spread.
            type: str
          max_per_machine:
            description: >-
              Maximum number of replicas per machine.
            type: int
          sticky:
            description: >-
              Whether a replica waits for its machine instead of moving. That is the default for one with volumes. With
              V(false) it starts elsewhere without its data when its machine is lost or drained.
            type: bool
          single:
            description: >-
              Whether to guarantee that no second replica runs while the first is partitioned, at the cost of a slower
              failover.
            type: bool
            default: false
      resources:
        description: >-
          Resource limits of a replica, which fleet also reserves for it.
        type: dict
        options:
          memory:
            description: >-
              Memory, such as V(256m).
            type: str
          cpus:
            description: >-
              CPUs, such as V(0.5).
            type: float
      after:
        description: >-
          Services of the same application that have to be up before this one is deployed, or have run when they are
          C(once). It stops before them.
        type: list
        elements: str
      once:
        description: >-
          Whether the container runs to completion, once per version, such as a migration. Its unit is called
          C(NAME.service).
        type: bool
        default: false
      parallel:
        description: >-
          How many replicas are updated at a time.
        type: int
        default: 1
      update_order:
        description: >-
          Whether a replica's new container is up before the old one stops (V(start-first)), or starts after that
          (V(stop-first)). By default it stops first if it writes to a volume, has a port of its machine, or is a single
          replica that listens on no port.
        type: str
        choices: ["start-first", "stop-first"]
      concurrent_volumes:
        description: >-
          Those of its volumes and folders that two containers may write to at once, such as one for uploads, and never
          that of a database. V(start-first) requires this of all that it writes to.
        type: list
        elements: str
      overwrite_files:
        description: >-
          Those of its writable paths in a compose project, such as V(./config), in which an edit replaces a file that a
          container has changed too. Without this such an edit is refused.
        type: list
        elements: str
      pull:
        description: >-
          When the tag is looked up in its registry: V(missing) only while no machine has the image, V(always) at each
          deployment.
        type: str
        choices: ["missing", "always", "never"]
        default: "missing"
      restart_unhealthy:
        description: >-
          Whether a replica that has been healthy is restarted when it fails its health check.
        type: bool
        default: true
      restart:
        description: >-
          When systemd restarts the container. It never gives up; a crash loop backs off to half a minute between
          restarts. A container that exits with 0 and is not restarted counts as up.
        type: str
        choices: ["always", "on-failure", "no"]
        default: "always"
      start_timeout:
        description: >-
          Seconds that a replica may take until it is up, pulling its image included. The C(start_period) of its health
          check is added.
        type: int
        default: 300
      drain_timeout:
        description: >-
          Seconds for which a replica that is to stop may finish the HTTP requests of its routes. It gets its stop
          signal as soon as it has none.
        type: int
        default: 30
      stop_timeout:
        description: >-
          Seconds that the container has to exit before it is killed.
        type: int
        default: 10
      arguments:
        description: >-
          Further options of C(docker run). One that is unsupported is refused.
        type: list
        elements: str
      wait_for_ports:
        description: >-
          Container ports of which one must accept connections before a replica without a health check is up. The
          default is the TCP ports of C(ports) and C(announce). With an empty list it only has to run for a second.
        type: list
        elements: int
      monitor:
        description: >-
          Seconds for which the cluster watches new replicas once all are up; if one fails, the release is rolled back.
          The default is C(service_monitor).
        type: int
      namespaces:
        description: >-
          Maps V(network), V(pid) or V(ipc) to another service of the application, the same for all three, whose first
          replica shares that namespace with this service's containers. They run on its machine, and restart with it. It
          is updated by a restart. With V(network), C(ports), C(announce), C(networks) and C(uses) belong to that
          service.
        type: dict
  service_proxies:
    short_description: Keys of a proxy in service_proxies
    description: >-
      What each dictionary in C(service_proxies) may have. Tasks cannot include this entry point.
    options:
      name:
        description: >-
          Name of these routes in plans.
        type: str
        required: true
      listen:
        description: >-
          Where it listens, and for which service.
        type: list
        elements: dict
        options:
          service:
            description: >-
              Name of the service. Only a redirect has none.
            type: str
          target:
            description: >-
              Port of the containers, for a service of the same application. The default is the one in its C(announce).
            type: int
          host:
            description: >-
              Host name whose requests go to the service, such as V(shop.example). Several hosts share a port. A service
              without one gets all other requests of the port. V(*.shop.example) stands for any one label.
            type: str
          path:
            description: >-
              The beginning of the paths that go to the service, such as V(/api), which takes C(/api) and C(/api/orders)
              but not C(/apis). The longest one that fits counts.
            type: str
          strip_path:
            description: >-
              Whether the service gets requests without C(path).
            type: bool
            default: false
          redirect:
            description: >-
              In place of C(service), a URL such as V(https://shop.example) to which clients are sent, with the path and
              query of their request.
            type: str
          timeout:
            description: >-
              Seconds for which a service or its client may be silent. The default is 60, and a day with C(mode) V(tcp)
              or V(grpc) and for WebSockets.
            type: int
          allow:
            description: >-
              Addresses and networks of the only clients that are served.
            type: list
            elements: str
          basic_auth:
            description: >-
              Users who are served, each with the hash of a password as C(openssl passwd -6) prints it.
            type: dict
          maintenance:
            description: >-
              An HTML page that answers all requests, with the status 503.
            type: str
          access_log:
            description: >-
              Whether C(flotilla logs) has a line for each request.
            type: bool
            default: false
          sticky_sessions:
            description: >-
              Whether a cookie keeps each client with one replica.
            type: bool
            default: false
          rate_limit:
            description: >-
              How many requests one client may make at one machine in a second, minute or hour, such as V(10/s),
              V(600/m) or V(50/h). Further ones get the status 429. With C(mode) V(tcp) connections are counted.
            type: str
          backend_tls:
            description: >-
              Whether the service speaks HTTPS. Its certificate is not verified.
            type: bool
            default: false
          send_proxy:
            description: >-
              Whether each connection to the service begins with the client's address, by version 2 of the PROXY
              protocol.
            type: bool
            default: false
          accept_proxy:
            description: >-
              Addresses and networks of load balancers whose connections to this port begin with a header of the PROXY
              protocol. Nobody else may send one.
            type: list
            elements: str
          shared_with:
            description: >-
              Other applications that may have paths or ports of C(host).
            type: list
            elements: str
          tls:
            description: >-
              Serves the host with HTTPS, and redirects its requests on port 80. V(true) obtains and renews the
              certificate (C(acme)); C({certificate, key}) is one of your own, as PEM strings, chain included. V(shared)
              is for a host of another application, which has its certificate.
            type: raw
          port:
            description: >-
              Port to listen on. The default is 443 with C(tls), and 80 without.
            type: int
          count:
            description: >-
              For a range, how many consecutive ports lead to as many of the containers. With C(mode) V(tcp) or V(udp).
            type: int
            default: 1
          address:
            description: >-
              Address to listen on. The default is all addresses.
            type: str
          mode:
            description: >-
              With V(http) the proxy balances and retries requests, and with V(grpc) the service speaks HTTP/2 without
              TLS. With V(tcp) and V(udp) the kernel forwards connections, and the service sees the client's address.
            type: str
            choices: ["http", "grpc", "tcp", "udp"]
            default: "http"
      acme:
        description: >-
          The ACME certificate authority (CA) that issues certificates for hosts with C(tls=true). By using it you agree
          to its terms.
        type: dict
        options:
          email:
            description: >-
              Contact address for the CA.
            type: str
            required: true
          directory_url:
            description: >-
              URL of its ACME directory. The default is that of Let's Encrypt.
            type: str
          ca_file:
            description: >-
              File on the machines with the CA certificate of the ACME server, if the system does not trust it.
            type: str
          dns_provider:
            description: >-
              The DNS provider at which lego proves that the hosts are yours, as C(lego dnshelp) calls it. Wildcards
              need it, and hosts that the CA cannot reach.
            type: str
          dns_environment:
            description: >-
              The variables that lego needs for that provider, such as its token.
            type: dict
          dns_resolvers:
            description: >-
              C(ADDRESS:PORT) of the only DNS servers that lego asks whether its records are there.
            type: list
            elements: str
          lego_url:
            description: >-
              URL of a release archive (C(.tar.gz)) of lego 4, such as v4.35.2, for providers that the machines' own
              lego lacks. lego 5 is refused.
            type: str
          lego_sha256:
            description: >-
              The SHA-256 checksum of that archive.
            type: str
      metadata:
        description: >-
          C(KEY=VALUE) of the metadata of machines that run the proxy. The default is all machines.
        type: list
        elements: str
      trusted_proxies:
        description: >-
          Addresses and networks of a load balancer or CDN in front. Only their C(X-Forwarded-For) and similar headers
          reach services.
        type: list
        elements: str
      floating:
        description: >-
          One address for all machines of the proxy.
        type: dict
        options:
          address:
            description: >-
              An IPv4 address. Without C(command) it is a free one in the machines' own network, which keepalived moves.
            type: str
          command:
            description: >-
              At a hoster, a shell script that points its floating address or DNS records at the machine on which it
              runs. It runs again every five minutes.
            type: str
          environment:
            description: >-
              Variables of that script, such as a token.
            type: dict
  service_backup:
    short_description: Keys of service_backup
    description: >-
      Where and when all data of the application are backed up, with restic. Tasks cannot include this entry point.
    options:
      target:
        description: >-
          Where the repository C(TARGET/APPLICATION) is, or is created, in any form that restic supports, such as
          V(s3:https://HOST/BUCKET), V(sftp:USER@HOST:/srv/backups) or V(rest:https://HOST). A path has to be the same
          storage on all machines.
        type: str
        required: true
      password:
        description: >-
          Password of the repository. Keep it elsewhere, too; without it nobody can read the backups.
        type: str
        required: true
        no_log: true
      environment:
        description: >-
          What restic needs to reach it, such as C(AWS_ACCESS_KEY_ID). It is encrypted in the cluster.
        type: dict
      ssh_key:
        description: >-
          For an V(sftp:) target, the content of a private key without a passphrase. It is encrypted in the cluster. By
          default each machine logs in with root's own setup of ssh.
        type: str
        no_log: true
      host_key:
        description: >-
          With C(ssh_key), the public key of the server, such as V(ssh-ed25519 AAAA...), or several on a line each.
        type: str
      times:
        description: >-
          A systemd calendar event, such as V(hourly) or V(03:30 Europe/Berlin); in UTC unless it names a zone.
        type: str
        default: "daily"
      keep:
        description: >-
          How far back it can be restored, such as V(48h), V(30d) or V(8w). Older backups are removed, but for the
          newest of them. V(forever) removes none, as an append-only target requires.
        type: str
        default: "14d"
      stop:
        description: >-
          Whether all services stop for the moment of a backup. By default it reads a snapshot, and pauses only the
          services whose data can have none, unless there is a C(dump). With V(false) none pauses: such files are read
          while they change, which ruins the backup of a database.
        type: bool
  service_verify:
    short_description: Keys of service_verify
    description: >-
      How and when the standby copy and the newest backup are verified, by starting a clone of each. Tasks cannot
      include this entry point.
    options:
      times:
        description: >-
          A systemd calendar event, such as V(Sun 04:00); in UTC unless it names a zone. Without it the first backup is
          verified, and then one each week, when the cluster has room. With V(never) only C(flotilla verify) does so.
        type: str
      check:
        description: >-
          Maps services to a shell command, which runs in the clone's container once all are up, and must exit with 0.
        type: dict
      allow:
        description: >-
          What the clone may use although its source or others do: V(internet), V(devices), V(socket), V(host-network),
          a path of the machine, or the name of a volume, network or service.
        type: list
        elements: str
  # end of keys
  packages:
    short_description: Install the packages that services need (internal)
    description:
      - Fails if a host cannot install them. Machines that join later get them from C(site.yml).
    options:
      service_packages:
        description: Names of packages.
        type: list
        elements: str
        required: true
