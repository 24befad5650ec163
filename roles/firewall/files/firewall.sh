#!/bin/sh
# Keeps the table "inet flotilla" loaded, for flotilla-firewall.service. Written by role flotilla.cluster.firewall.
# Called as: firewall load | watch
PATH=$PATH:/usr/sbin:/sbin
RULES=/etc/flotilla/firewall.nft

case $1 in
load) nft --file $RULES ;;
watch)
    # "flush ruleset", with which Debian's nftables.conf begins, deletes this table too.
    # Not "monitor destroy tables", which nft 1.1 refuses (findings/nft-monitor-destroy.sh).
    nft monitor tables 2>&1 | while read -r line; do
        case $line in
        W:*) continue ;; # several for each container that starts (findings/nft-monitor-unknown-set.sh)
        add* | delete*) ;;
        *) echo "$line" >&2 ;;
        esac
        nft list table inet flotilla >/dev/null 2>&1 || nft --file $RULES || kill $$ # systemd starts the unit again
    done
    exit 1 # nft does not end by itself
    ;;
*) exit 2 ;;
esac
