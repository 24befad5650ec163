---
minor_changes:
  - Quadlets - ``Secret=`` takes the file ``secrets/NAME`` beside the Quadlet or in the cluster, and ``AutoUpdate=`` starts podman's timer.
    Files for rootless podman raise a warning, as they run as root.
  - Quadlets - ``fleetctl journal`` and ``status`` work for a ``.network``, ``.volume``, ``.image`` and ``.build``.
breaking_changes:
  - service role - ``health.from_image``, and ``service_healthy`` in compose files, fail if the image has no health check. Such services are
    updated once at their next deployment; until then they run as before.
bugfixes:
  - Quadlets - every named volume and writable folder counts as data. A unit that is destroyed and started again, also under another name,
    returns to them, and neither rebalancing nor a new reference to another unit takes it away from them.
  - Quadlets - placement knows published ports and references by podman's names, such as ``Network=container:NAME``, also in ``PodmanArgs=``.
    Specifiers such as ``%n`` are expanded in the paths of files that are uploaded.
  - image_build, image_load - images keep their ``HEALTHCHECK`` with podman, and so do those of a ``.build`` Quadlet. ``image_load`` loads an
    image again that has lost it.
