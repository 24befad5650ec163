#!/bin/sh
# What the unit of a replica runs. Written by role flotilla.cluster.network.
#
#   replica run UNIT SPEC                    has the supervisor start the container, and ends with its exit code
#   replica update UNIT SPEC ORDER SECONDS   has the supervisor replace the container
#   replica stop UNIT GRACE                  sends the stop signal, by itself if the supervisor or the engine does not
#   replica kill UNIT                        kills what still runs, with the kernel's help alone
#   replica note-end UNIT                    notes for fleetd how the run of a scheduled job has ended
#
# src/flotilla/supervisor/calls.py is the other side.
set -u
state=/run/flotilla
cgroups=/sys/fs/cgroup
# A file for each container that may be running, by its id. Once it has started, that has its process and stop signal.
running=$state/replicas/$2/running

# Leaves a call for the supervisor, which answers on descriptor 3. One that starts later finds it too.
call() {
    file=$state/calls/$$-$INVOCATION_ID
    [ -d "$state/calls" ] || mkdir -p "$state/calls"
    mkfifo -m 600 "$file.answers" || return
    exec 3<>"$file.answers"
    echo "$$ ${NOTIFY_SOCKET:--} $*" >"$file"
    [ ! -p "$state/new-calls" ] || echo 1<>"$state/new-calls"
}

# Prints the control groups of a container.
find_cgroups() {
    find "$cgroups" -type d -name "*$1*" ! -name '*conmon*' -prune 2>/dev/null
}

list_processes() {
    for record in "$running"/*; do
        [ ! -e "$record" ] || find_cgroups "${record##*/}"
    done | while read -r group; do
        find "$group" -name cgroup.procs -exec cat {} + 2>/dev/null
    done
}

has_containers() {
    set -- "$running"/*
    [ -e "$1" ]
}

case $1 in
run | update)
    call "$@" || exit
    while read -r kind text <&3; do
        case $kind in
        say) printf '%s\n' "$text" >&2 ;;
        exit) exit "$text" ;;
        esac
    done
    exit 1
    ;;
stop)
    has_containers || exit 0
    read -r now _ </proc/uptime
    end=$((${now%.*} + $3 + 20))
    # shellcheck disable=SC2016
    call "$@" && while answer=$(timeout 8 sh -c 'read -r line; echo "$line"' <&3); do
        case $answer in
        "exit 0") exit 0 ;;
        # it still answers requests, and its grace has not begun
        extend) read -r now _ </proc/uptime && end=$((${now%.*} + $3 + 20)) ;;
        wait) ;;
        *) break ;;
        esac
    done
    echo "the supervisor or the engine does not answer: stopping the container without them" >&2
    for record in "$running"/*; do
        if [ -s "$record" ] && read -r pid signal <"$record" && grep -qs "${record##*/}" "/proc/$pid/cgroup"; then
            kill "-$signal" "$pid"
        fi
    done
    read -r now _ </proc/uptime
    [ $((${now%.*} + $3)) -ge "$end" ] || end=$((${now%.*} + $3))
    while [ "${now%.*}" -le "$end" ] && [ -n "$(list_processes)" ]; do
        sleep 0.2
        read -r now _ </proc/uptime
    done
    ;;
kill)
    has_containers || exit 0
    while processes=$(list_processes) && [ -n "$processes" ]; do
        # shellcheck disable=SC2086
        kill -KILL $processes 2>/dev/null
        sleep 0.05
    done
    rm -f "${running:?}"/*
    ;;
note-end)
    # systemd forgets it at the next start, which may follow at once. A run that was skipped is none.
    [ "${SERVICE_RESULT:-}" != exec-condition ] || exit 0
    [ "${SERVICE_RESULT:-}" != timeout ] || echo "the run was stopped at its time_limit" >&2
    mkdir -p "$state/job-ends"
    echo "$INVOCATION_ID $(date +%s) ${SERVICE_RESULT:--} ${EXIT_STATUS:--}" >"$state/job-ends/$2"
    ;;
*)
    echo "replica: $1 is unknown: upgrade this machine with site.yml" >&2
    exit 2
    ;;
esac
