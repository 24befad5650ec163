---
bugfixes:
  - routes - requests and answers may have 32 KiB of headers in 250 lines. Those above 15 KiB, such as the cookies of a single sign-on, got 400 or 502.
  - routes - paths with ``;``, ``\`` or a lone ``%``, and upgrades other than WebSocket, reach the service unless its host name or the service has a guard.
  - routes - a request that a service answers with 503 reaches it once, and not four times. Give a health check to a service that answers 503 while it starts.
  - >-
    routes - an idle connection stays open for 60 seconds, and for 620 at a port with ``trusted_proxies``. It was closed after 10, so a load balancer
    could answer 502.
  - >-
    certificates - the check before a request for a certificate follows redirects as Let's Encrypt does. Behind a load balancer that redirects to
    HTTPS it failed with "something else answers".
breaking_changes:
  - >-
    routes - a guard on a path, such as ``shop.example/admin``, is refused if another host name serves that path of the service without it. Add an
    entry with the same path and guard for that name, or give its entry ``allow: [0.0.0.0/0, "::/0"]``. Routes that are deployed so already get a warning.
  - >-
    routes - ``basic_auth`` without TLS is refused. Write ``tls: true``, or name the networks that you trust in ``allow``, or your load balancer in
    ``trusted_proxies``. An entry that is deployed so already gets a warning.
  - >-
    compose - a mount of a ``~/path`` with anything that only its owner may read, such as ``~/.ssh``, is refused before it is sent. Write an absolute
    path for a folder of the machine, or a relative one to copy your own. A mount that is deployed already gets a warning.
