#!/bin/sh
# Removes images that were pulled for units of role service, a week after they were first seen without a container. Written by
# role flotilla.cluster.docker.
#
# "container" notes them, each in an empty file, and runs this. docker refuses to remove what a container still has, even one
# that is stopped, and what has another name or images on top of it.
set -u
cd /var/lib/flotilla/images 2>/dev/null || exit 0
for image in *; do
    [ -e "$image" ] || continue
    if [ -n "$(docker ps --all --quiet --filter "ancestor=$image")" ]; then
        : >"$image"
    elif [ ! -s "$image" ]; then
        echo "unused since this was written" >"$image"
    elif [ -n "$(find "$image" -mmin +10080)" ]; then
        if said=$(docker image rm "sha256:$image" 2>&1) || [ -z "${said##*No such image*}" ] || [ -z "${said##*image not known*}" ]; then
            rm "$image"
        else
            : >"$image"
        fi
    fi
done
