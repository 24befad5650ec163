# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
# shellcheck shell=bash
#
# Send the same requests to docker 20.10.24 and podman 4.3.1 of Debian 12, and to podman 5.4.2 of Debian 13.
# shellcheck source=/dev/null
. "$(dirname "${BASH_SOURCE[0]}")/debian.bash"

# unpack_engines: unpack the three engines into the current folder, and make an image's layer of busybox and /data/sample
unpack_engines() {
    local name
    debian bookworm docker.io=20.10.24 containerd podman=4.3.1 conmon runc golang-github-containers-common libgpgme11 \
        libdevmapper1.02.1 libsubid4 busybox-static jq libjq1 libonig5
    mkdir -p trixie root/bin root/data
    touch root/data/sample
    (cd trixie && debian13 podman=5.4.2 netavark libc6 libsubid5)
    cp programs/bin/busybox root/bin
    for name in $(root/bin/busybox --list | grep -vx busybox); do ln -sf busybox "root/bin/$name"; done
    tar -C root -cf layer.tar .
}

# api METHOD PATH [CURL'S OPTION]...: send a request to the engine that runs, and print its answer
api() {
    curl --silent --show-error --globoff --max-time 60 --unix-socket /run/engine.sock --request "$1" "http://engine/v1.41/$2" "${@:3}"
}

# create NAME JSON: make a container of busybox without a network. podman's own limits may be above those of this shell.
create() {
    jq '{Image: "box:1", Cmd: ["sleep", "60"], HostConfig: {NetworkMode: "none",
        Ulimits: [{Name: ("nofile", "nproc"), Soft: 1024, Hard: 1024}]}} * .' <<< "$2" |
        api POST "containers/create?name=$1" --json @- | jq -r '.message // empty'
}

# start_engine ENGINE: start it with the image box:1. It mounts over the system's folders, so only compare_engines calls it.
start_engine() {
    local layers=$PWD/programs/usr:/usr path
    [ "$1" != podman-5.4 ] || layers=$PWD/trixie/programs/usr:$layers
    mount -t overlay -o "lowerdir=$layers" programs /usr
    for path in /dev/shm /run /var/lib; do mount -t tmpfs state "$path"; done
    mkdir /run/etc /run/work
    mount -t overlay -o "lowerdir=$PWD/programs/etc:/etc,upperdir=/run/etc,workdir=/run/work" settings /etc
    if [ "$1" = docker-20.10 ]; then
        dockerd --storage-driver=vfs --bridge=none --iptables=false --host=unix:///run/engine.sock > "$1.log" 2>&1 &
    else
        podman --storage-driver=vfs --cgroup-manager=cgroupfs --events-backend=file --runtime=runc \
            system service --time=0 unix:///run/engine.sock > "$1.log" 2>&1 &
    fi
    api GET _ping --retry 60 --retry-delay 1 --retry-all-errors > /dev/null 2>&1
    api POST 'images/create?fromSrc=-&repo=box:1' --fail --header 'Content-Type: application/x-tar' --data-binary @layer.tar > /dev/null
}

# remove_containers: remove all containers of the engine that runs, so that their cgroups go too
remove_containers() {
    local id
    for id in $(api GET 'containers/json?all=1' | jq -r '.[].Id'); do
        api POST "containers/$id/kill" > /dev/null
        api DELETE "containers/$id?force=1" > /dev/null
    done
}

# compare_engines FUNCTION: call it beside each engine, in namespaces that end with it, and print its lines after the engine's name.
# Fails if they differ from the standard input.
compare_engines() (
    expected=$(cat)
    folder=$(mktemp -d)
    trap 'rm -rf "$folder"' EXIT
    cd "$folder" || exit
    unpack_engines
    for engine in docker-20.10 podman-4.3 podman-5.4; do
        unshare --mount --net --pid --fork --mount-proc bash -euo pipefail -c \
            "$(declare -f); start_engine $engine; trap remove_containers EXIT; $1" | sed "s/^/$engine /"
    done | tee seen
    diff seen - <<< "$expected"
)
