---
minor_changes:
  - host_info, host_service, pki_request - the controller keeps the packed modules in ``~/.cache/flotilla/compiled``, and with
    pipelining hosts keep their bytecode in ``/run/flotilla/bytecode``. A run of ``site.yml`` that changes nothing takes a third
    less time.
