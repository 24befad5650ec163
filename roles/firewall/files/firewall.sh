#!/bin/sh
# Keeps the table "inet flotilla" loaded, for flotilla-firewall.service. Written by role flotilla.cluster.firewall.
# Called as: firewall load | older | watch
PATH=$PATH:/usr/sbin:/sbin
RULES=/etc/flotilla/firewall.nft

# Prints the host ports that the engine has chosen for replicas. The program "container" now chooses them from a range that
# is closed anyway, but containers that its earlier versions started run on after an upgrade.
chosen_ports() {
    for name in $1; do
        unit=$(docker inspect --format '{{index .Config.Labels "flotilla.unit"}}' "$name") || continue
        systemctl show --value --property=ExecStart "$unit" | tr ' ' '\n' | sed -n 's/^--publish=\([0-9]*\)$/\1/p' |
            while read -r port; do docker port "$name" "$port/tcp"; done
    done | grep -v '^127\.\|^\[::1\]' | sed 's/.*://' | sort -u
}

close_older_ports() {
    # Without this file no unit has started a container since the boot, and the engine must not be started by a question.
    ls /run/flotilla/turn-* >/dev/null 2>&1 || return 0
    # An engine that does not answer is repaired later in the play, which then comes here again.
    names=$(timeout 20 docker ps --quiet --filter label=flotilla.service) || return 0
    {
        echo "flush set inet flotilla older_ports"
        chosen_ports "$names" | sed 's/.*/add element inet flotilla older_ports { & }/'
    } | nft --file -
}

case $1 in
load) nft --file $RULES && close_older_ports ;;
older) close_older_ports ;;
watch)
    # "flush ruleset", with which Debian's nftables.conf begins, deletes this table too.
    # Not "monitor destroy tables", which nft 1.1 refuses (findings/nft-monitor-destroy.sh).
    nft monitor tables | while read -r _; do
        nft list table inet flotilla >/dev/null 2>&1 && continue
        nft --file $RULES
        kill $$ # systemd starts the unit again, with the rights to look for older containers
    done
    exit 1 # nft does not end by itself
    ;;
*) exit 2 ;;
esac
