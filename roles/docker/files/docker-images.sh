#!/bin/sh
# Removes images that were pulled or built for units of role service, a week after they were first seen unused. Written by
# role flotilla.cluster.docker.
#
# Each is noted in an empty file: what was pulled by its id, what was built by its name, with "+" for "/". "docker-images
# ID|NAME..." notes images, and "docker-images --daily" only starts the day's pass. "docker-images --make-room" is for
# a disk that fills: it waits an hour in place of a week, and also trims the cache of builds.
# docker refuses to remove what a container still has, even one
# that is stopped, and what has another name or images on top of it.
set -u
notes=/var/lib/flotilla/images
urgent=
if [ "${1-}" = --make-room ]; then
    urgent=yes
elif [ $# -gt 0 ]; then
    mkdir -p "$notes"
    for image; do
        [ "$image" = --daily ] || : >"$notes/$(echo "${image#sha256:}" | tr / +)"
    done
    # Once a day: a pass asks docker about every noted image, and a deployment notes many.
    mark=/run/flotilla/images-looked-at
    [ -z "$(find "$mark" -mmin -1440 2>/dev/null)" ] || exit 0
    mkdir -p "${mark%/*}"
    touch "$mark"
    exec systemd-run --quiet --collect --no-block "$0"
fi

# Prints the images of the releases that the cluster keeps, and each text that its units have.
units() {
    "${0%/*}/node" kept-images || return
    listed=$(fleetctl list-unit-files --no-legend --full --fields=hash,unit) || return
    for unit in $(echo "$listed" | awk '!seen[$1]++ { print $2 }'); do
        fleetctl cat "$unit" || return
    done
}

cd "$notes" 2>/dev/null || exit 0
for note in *; do
    [ -e "$note" ] || continue
    # a deployment notes its images before it stores its release
    [ -z "$urgent" ] || [ -n "$(find "$note" -mmin +60)" ] || continue
    case $note in
    *:*) image=$(echo "$note" | tr + /) ;;
    *) image=sha256:$note ;;
    esac
    # A rollback may need it, or its unit may move here. While fleet does not answer, nobody knows.
    named=
    if command -v fleetctl >/dev/null; then
        texts=${texts-$(units)} || { unset texts; continue; }
        # by its tags too, as image stores give one image different ids
        for name in "$image" $(docker image inspect --format '{{range .RepoTags}}{{println .}}{{end}}' "$image" 2>/dev/null); do
            case $name in "$image" | *:flotilla-*) case $texts in *"$name"*) named=yes ;; esac ;; esac
        done
    fi
    if [ -n "$named$(docker ps --all --quiet --filter "ancestor=${image#sha256:}")" ]; then
        : >"$note"
    elif [ -z "$urgent" ] && [ ! -s "$note" ]; then
        echo "unused since this was written" >"$note"
    elif [ -n "$urgent$(find "$note" -mmin +10080)" ]; then
        if said=$(docker image rm "$image" 2>&1) || [ -z "${said##*No such image*}" ] || [ -z "${said##*image not known*}" ]; then
            rm "$note"
        else
            : >"$note"
        fi
    fi
done
# BuildKit's cache holds the layers of removed images too. podman has no such cache, and would remove others' images.
if [ -n "$urgent" ] && ! docker --version | grep -q podman; then
    docker builder prune --force --keep-storage=1GB >/dev/null
fi
