#!/bin/sh
# Prints the ports and the volumes of images, a line of JSON each; pulls those that are missing.
# Called as: sh images.sh IMAGE...
set -eu
for image; do
    docker image inspect "$image" >/dev/null 2>&1 && continue
    docker pull --quiet "$image" >/dev/null
    # the unit will find it there, and take it for somebody else's
    /usr/lib/flotilla/docker-images "$(docker image inspect --format '{{.Id}}' "$image")" >/dev/null 2>&1 || :
done
docker image inspect --format '{"ports": {{json .Config.ExposedPorts}}, "volumes": {{json .Config.Volumes}}}' "$@"
