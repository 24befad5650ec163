---
minor_changes:
  - host_info, host_service, pki_request - the controller keeps the packed modules in ``~/.cache/flotilla/compiled``, and with
    pipelining hosts keep their bytecode in ``/run/flotilla/bytecode``. A run of ``site.yml`` that changes nothing takes a third
    less time.
  - playbook site.yml - with more hosts than forks it takes no more module calls than with few, as long as there is a fork for each
    member of etcd.
bugfixes:
  - playbook site.yml, role etcd - a new cluster with more members than forks, such as seven with Ansible's defaults, failed after
    a minute, because the first members waited for those that had not had their turn.
  - host_service - with ``name`` and ``async`` the task waited until its time was over, and failed.
