---
argument_specs:
  main:
    short_description: Deploy services made of containers
    description:
      - Runs container images as replicated services, with rolling updates and automatic rollback.
      - An update goes to the next replica when the one before is up. What is not described any more is
        removed when all else is up. When a replica does not come up, all units of this run get back what they had.
    options:
      # Keys have entries of their own, below: Ansible would print all of them for each host when one is misspelt.
      service_list:
        description: The services.
        type: list
        elements: dict
        default: []
      service_compose:
        description: Compose files of docker on the controller, or folders with C(compose.yaml), whose services belong to the
          deployment as well. Several are merged. Relative paths begin at the playbook. The controller needs docker compose 2.
        type: list
        elements: str
        default: []
      service_compose_variables:
        description: Values of variables in these files, such as passwords from Ansible Vault, beside those of the environment
          and of the file C(.env).
        type: dict
        default: {}
      service_proxies:
        description:
          - Proxies, each an HAProxy that runs on all machines that fit and asks the replicas of announced services. HAProxy is
            installed on the hosts of the play, and the service that comes with it is stopped and switched off.
        type: list
        elements: dict
        default: []
      service_builds:
        description: Whether images of these files may be built; V(false) where a play does not reach all machines, as in a
          deployment from git.
        type: bool
        default: true
      service_new_volumes:
        description: Whether services that come for the first time, or again, may begin with empty volumes while machines that
          may have their data do not answer.
        type: bool
        default: false
      service_group:
        description: Name of the deployment, which no other playbook uses. A unit of this deployment whose service is not in
          the list any more is removed. It is required but with C(service_compose), where the default is the name that docker
          compose gives to the files.
        type: str
        default: ""
      service_state:
        description: V(absent) removes all of the deployment but its volumes.
        type: str
        choices: [present, absent]
        default: present
      service_timeout:
        description: Timeout per replica, in seconds, or the longest C(start_timeout) of a service if that is more. Restarts
          whenever another replica becomes ready.
        type: int
        default: 300
      service_rollback:
        description: Whether to bring back what there was when a service does not come up.
        type: bool
        default: true
  service_list:
    short_description: Keys of a service in service_list
    description: What each dictionary in C(service_list) may have. It is no entry point that tasks can include.
    options:
      name:
        description: Name of the service. Its units are called C(NAME@1.service) and so on, or C(NAME.service) when it
          is global.
        type: str
        required: true
      image:
        description: The image, with its tag or digest.
        type: str
        required: true
      command:
        description: Command in the container, word by word. The default is the image's own.
        type: list
        elements: str
      replicas:
        description: Number of replicas. The default is 1. They are spread over the machines.
        type: int
      global:
        description: Whether one replica runs on each machine that fits, also on machines that come later.
        type: bool
        default: false
      ports:
        description: Ports to publish, as V(CONTAINER), V(HOST:CONTAINER) or V(ADDRESS:HOST:CONTAINER), with V(/udp)
          behind it if need be. Containers that want one port of the host never share a machine.
        type: list
        elements: str
      announce:
        description: Ports of the container at which replicas are found by others while they are up, such as services that
          use them (C(uses)) and proxies (C(service_proxies)). A number alone will do for one.
        type: list
        elements: int
      uses:
        description:
          - Services that the containers of this one reach by name on whichever machine they are, each as V(SERVICE), such as
            V(db) for C(db:5432), which has C(announce). V(database=db) gives it another name, and V(db:5432) is for one of
            another deployment.
        type: list
        elements: str
      files:
        description:
          - Passwords and other files in the containers. They are encrypted in the cluster, and in memory on the machine that
            runs a replica. Another content is another version, which is rolled out and taken back like an image.
        type: list
        elements: dict
        options:
          path:
            description: Where containers see it, such as V(/run/secrets/db).
            type: str
            required: true
          content:
            description: What is in it, at most 500,000 bytes.
            type: str
            required: true
            no_log: true
          mode:
            description: Its mode. It belongs to root.
            type: str
            default: "0444"
      schedule:
        description: Calendar event of systemd, such as V(daily) or V(*-*-* 03:30:00), at which the container runs until
          it ends, on one machine or on each (C(global)). Its unit is called C(NAME.service), its timer C(NAME.timer).
        type: str
      environment:
        description:
          - Environment variables. Read access to units shows them; passwords belong into C(secret_environment). Write
            V("true") and V("") in quotes, as what they are without is no text.
        type: dict
      secret_environment:
        description:
          - Environment variables with passwords, for images that take them from no file. They are kept and rolled out like
            C(files), and C(docker inspect) shows them. A value has one line, in which C(%) is a percent sign.
        type: dict
      environment_files:
        description:
          - Files of the machines with environment variables, one C(KEY=VALUE) a line. Replicas that were started before
            one of their files changed are restarted, one after the other.
        type: list
        elements: str
      volumes:
        description: Volumes, as V(NAME:/PATH) or V(/HOST/PATH:/PATH:ro).
        type: list
        elements: str
      backup:
        description: Where, when and how its volumes are saved, with restic. Each replica has a repository of its own below
          C(target), which is made when there is none.
        type: dict
        options:
          target:
            description: Folder for repositories, in any form that restic knows, such as V(s3:https://HOST/BUCKET/shop),
              V(sftp:USER@HOST:/srv/backups) or V(rest:https://HOST/shop). A path has to be the same storage on all machines.
            type: str
            required: true
          password:
            description: Password of the repositories. Keep it elsewhere, too; without it nobody can read them.
            type: str
            required: true
            no_log: true
          environment:
            description: What restic needs to reach them, such as C(AWS_ACCESS_KEY_ID). It is kept like C(files).
            type: dict
          times:
            description: Calendar event of systemd, such as V(hourly) or V(*-*-* 03:30:00). Another backup is made a minute
              after a replica has come to a machine.
            type: str
            default: daily
          before:
            description: Command for the shell in the container before its volumes are saved, such as a dump of a database.
            type: str
          copies:
            description: Folders of volumes with the folders, in another volume, to which C(before) copies them. The copy is
              saved in place of the folder. Databases need that, as they change their files while these are read.
            type: dict
          keep:
            description: How many backups to keep.
            type: int
            default: 7
          restore:
            description: Whether a replica that starts without its data, or with older ones, restores the newest backup first.
              Then it moves to another machine when its own dies. What was written since that backup is lost then.
            type: bool
            default: false
      health:
        description: When a replica is up. Without it, as soon as its container has started; at an update, when it listens at the
          published ports of the version before. A new version is given up when it is broken, and the one before it runs on.
        type: dict
        options:
          command:
            description: Command in the container, which ends with 0 when all is well. A text is for its shell; a list of words
              needs none.
            type: raw
          from_image:
            description: In place of C(command), whether to wait for the check that the image brings, with its
              own times.
            type: bool
            default: false
          interval:
            description: Seconds between two checks.
            type: int
            default: 5
          timeout:
            description: Seconds that a check may take.
            type: int
            default: 5
          retries:
            description: How many checks in a row have to fail before a replica counts as broken.
            type: int
            default: 3
          start_period:
            description: Seconds in which failed checks of a new version do not count.
            type: int
            default: 0
      constraints:
        description: Where replicas may run. For a global service only C(metadata) and C(conflicts) have a meaning.
        type: dict
        options:
          metadata:
            description: C(KEY=VALUE) of a machine's metadata. One with several values for a key fits when one of them does.
            type: list
            elements: str
          machine_id:
            description: Id of the one machine, or the beginning of it.
            type: str
          machine_of:
            description: Unit on whose machine it runs.
            type: str
          conflicts:
            description: Units, as patterns, with which it shares no machine.
            type: list
            elements: str
          spread_by:
            description: Key of the machines' metadata over whose values replicas are spread.
            type: str
          max_per_machine:
            description: Most replicas on one machine.
            type: int
          sticky:
            description: Whether a replica waits for its machine instead of moving, because its data are there. That is the
              default with C(backup), unless it has C(restore).
            type: bool
          single:
            description: Whether no second replica may ever run beside one that is cut off, even if that costs time.
            type: bool
            default: false
      resources:
        description: What a replica gets at most, and what fleet keeps free for it.
        type: dict
        options:
          memory:
            description: Memory, such as V(256m).
            type: str
          cpus:
            description: Processors, such as V(0.5).
            type: float
      after:
        description: Services of the same deployment that have to be up before anything is done for this one, or have run when
          they are C(once). It counts at a deployment, not when machines boot.
        type: list
        elements: str
      once:
        description: Whether the container runs to its end, once for each version, such as a migration. Its unit is called
          C(NAME.service).
        type: bool
        default: false
      parallel:
        description: How many replicas are updated at a time.
        type: int
        default: 1
      pull:
        description: When the image is pulled.
        type: str
        choices: [missing, always, never]
        default: missing
      restart:
        description: When systemd restarts the container. It never gives up; what fails at once, again and again, is
          restarted less and less often, up to half a minute apart. What ends with 0 and is not restarted counts as up.
        type: str
        choices: [always, on-failure, "no"]
        default: always
      start_timeout:
        description: Seconds that a replica may take until it is up, pulling its image included.
        type: int
        default: 300
      stop_timeout:
        description: Seconds that the container has to end by itself.
        type: int
        default: 10
      arguments:
        description: Further options of C(docker run).
        type: list
        elements: str
  service_proxies:
    short_description: Keys of a proxy in service_proxies
    description: What each dictionary in C(service_proxies) may have. It is no entry point that tasks can include.
    options:
      name:
        description: Name of the proxy. Its units are called C(NAME.service) and C(NAME-follow.service).
        type: str
        required: true
      program:
        description: V(haproxy), which is the only program that is supported.
        type: str
        default: haproxy
      listen:
        description: Where it listens, and for which service.
        type: list
        elements: dict
        options:
          service:
            description: Name of the service, which has C(announce).
            type: str
            required: true
          host:
            description: Name of the host whose requests the service gets, such as V(shop.example). Several hosts share a port. A
              service without one gets all other requests of the port.
            type: str
          tls:
            description:
              - Serves the host with HTTPS, and sends there who asks for it on port 80. V(true) has the certificate obtained and
                renewed (C(acme)); C({certificate, key}) is one of your own, as texts in PEM form, issuers included.
            type: raw
          port:
            description: Port to listen on. The default is 443 with C(tls), and 80 without.
            type: int
          address:
            description: Address to listen on. The default is all of the machine.
            type: str
          mode:
            description: Whether requests are told apart and may be sent again to another replica, or only connections are.
            type: str
            choices: [http, tcp]
            default: http
      acme:
        description: The authority that gives certificates for hosts with C(tls=true). By using it you agree to its terms.
        type: dict
        options:
          email:
            description: Address to which the authority writes.
            type: str
            required: true
          directory_url:
            description: URL of its ACME directory. The default is that of Let's Encrypt.
            type: str
          ca_file:
            description: File on the machines with the authority of its own certificate, where the system does not know it.
            type: str
      template:
        description: Configuration of HAProxy in place of the one made of C(listen). In it a line C(@each SERVICE TEXT)
          becomes C(TEXT) for each replica, with its C($name) and C($endpoint), and C(@none SERVICE TEXT) when there is none.
          C(@ipv6 TEXT) is for machines with IPv6.
        type: str
      metadata:
        description: C(KEY=VALUE) of the metadata of machines that run the proxy. The default is all machines.
        type: list
        elements: str
  packages:
    short_description: Have the packages on hosts that services need
    description:
      - Refuses to go on when a host does not get them. HAProxy does not start with the host, unless it ran before.
    options:
      service_packages:
        description: Names of packages.
        type: list
        elements: str
        required: true
