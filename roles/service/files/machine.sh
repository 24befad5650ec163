#!/bin/sh
# Prints what a machine has: its id, its volumes, and "PORT PROGRAM" for each TCP port on which a program listens; for
# ports of containers "PORT container NAME" follows. Then "container NAME VOLUME..." for each that no unit has made, with
# the volumes to which it writes now, and "unknown HOST" for each host name given that has no address. A line
# "firewall inactive" says that the cluster's firewall does not run.
# Called as: sh machine.sh HOST...
cat /etc/machine-id
docker volume ls --quiet
systemctl --quiet is-active flotilla-firewall.service || echo firewall inactive
ss -Hltnp | awk '{ count = split($4, address, ":"); split($6, user, "\""); print address[count], user[2] }' | sort -u
docker ps --format '{{.Names}} {{.Ports}}' |
    awk '{ for (number = 2; number <= NF; number++) if ($number ~ /tcp/ && match($number, /:[0-9]+->/)) print substr($number, RSTART + 1, RLENGTH - 3), "container", $1 }'
# podman writes no slash before a name
docker ps --all --quiet | xargs --no-run-if-empty docker inspect --type=container --format \
    '{{.Name}}{{if .State.Running}}{{range .Mounts}}{{if and .RW .Name}} {{.Name}}{{end}}{{end}}{{end}} | {{json .Config.Labels}}' |
    sed '/ | .*"flotilla/d; s/ | .*//; s,^/*,container ,'
for host; do
    getent ahosts "$host" >/dev/null || echo "unknown $host"
done
