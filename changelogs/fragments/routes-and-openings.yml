---
bugfixes:
  - routes - requests and answers may have 32 KiB of headers in 250 lines. Those above 15 KiB, such as the cookies of a single sign-on, got 400 or 502.
  - routes - paths with ``;``, ``\`` or a lone ``%``, and upgrades other than WebSocket, reach the service unless its host name or the service has a guard.
  - routes - a request that a service answers with 503 reaches it once, and not four times. Give a health check to a service that answers 503 while it starts.
  - routes - an idle connection stays open for 60 seconds, and for 620 at a port with ``trusted_proxies``. It was closed after 10, so a load balancer could answer 502.
