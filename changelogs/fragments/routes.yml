---
minor_changes:
  - proxy - entries of ``listen`` have the keys ``sticky``, ``rate_limit``, ``backend_tls``, ``send_proxy`` and ``accept_proxy``.
  - proxy - behind ``trusted_proxies`` a host with ``tls`` is served at port 80 if the balancer has ended TLS, instead of being redirected
    in a loop. The balancer's health check by address gets 200, and the access log names the client.
security_fixes:
  - deployments - a host name belongs to one application, with all its paths and ports, unless that names others in ``shared_with``.
    These use its certificate with ``tls`` set to ``shared``.
  - proxy - ``basic_auth`` refuses bcrypt above the cost 10, more than 10000 rounds of SHA-2, and yescrypt above its default, which delayed
    the requests of all applications. A deployed route with such a hash answers 403 until it gets another.
  - certificates - the server for ACME's HTTP challenge runs without privileges, listens only in the cluster's network, and serves only tokens.
bugfixes:
  - proxy - a host's own RSA certificate is no longer passed over for a wildcard with an ECDSA key.
