---
minor_changes:
  - service role - ``health.from_image`` waits for the check that an image brings, as ``service_healthy`` of compose files now does.
  - service role - a host name without an address in DNS is refused before anything changes.
  - service role - proxies no longer repeat a request that was answered with 500 or 504, or not within a minute. They reload once for it.
  - service role - connections by name outlive 200 changes of announced replicas, not 20.
security_fixes:
  - service role - over HTTPS a proxy drops the ``X-Forwarded-For`` that a client sends.
bugfixes:
  - service role - an update of a service without a health check had a gap when the program took more than two seconds to listen. Run
    ``site.yml`` first.
  - service role - a mount of docker's socket or ``/etc/localtime`` without ``:ro`` made updates and drains stop the old container first.
  - fleet - on a busy machine a replica was withdrawn from the proxies for a second while its new version took its name.
  - fleet - an update dropped requests for half a second if the old container was younger than the interval of its health check.
    The fix reaches a replica when its ``-announce`` unit next starts.
