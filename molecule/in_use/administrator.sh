#!/bin/sh
# What an administrator has made of a host, long before anybody thought of a cluster.
set -eu

# docker with its data on a disk of their own, a shop with a volume, and a container that nothing would start again
mkdir -p /etc/docker /srv/docker
cat >/etc/docker/daemon.json <<'END'
{
  "data-root": "/srv/docker",
  "log-opts": {"max-size": "7m"},
  "labels": ["owner=shop"]
}
END
# Debian 13 has docker's command in a package of its own; on Debian 12 the pattern matches nothing
DEBIAN_FRONTEND=noninteractive apt-get install --yes --quiet --no-install-recommends docker.io '?exact-name(docker-cli)' \
    busybox-static iptables
root=$(mktemp -d)
mkdir "$root/bin"
cp /bin/busybox "$root/bin/"
chroot "$root" /bin/busybox --install -s /bin
tar --create --directory "$root" . | docker import - shop/busybox:1
docker volume create shop
docker run --detach --name shop --restart always --volume shop:/data shop/busybox:1 \
    /bin/sh -c 'echo gold >/data/treasure; exec sleep 1000000'
docker run --detach --name job shop/busybox:1 /bin/sleep 1000000

# a proxy for everything, which knows nothing of this network
cat >>/etc/environment <<'END'
http_proxy=http://127.0.0.1:9
https_proxy=http://127.0.0.1:9
HTTP_PROXY=http://127.0.0.1:9
HTTPS_PROXY=http://127.0.0.1:9
END
mkdir -p /etc/systemd/system.conf.d
cat >/etc/systemd/system.conf.d/proxy.conf <<'END'
[Manager]
DefaultEnvironment="http_proxy=http://127.0.0.1:9" "https_proxy=http://127.0.0.1:9" "HTTP_PROXY=http://127.0.0.1:9" "HTTPS_PROXY=http://127.0.0.1:9"
END
systemctl daemon-reexec

# no programs in /tmp
mount -o remount,noexec /tmp

# a firewall
iptables --new-chain ADMIN
iptables --append ADMIN --source 198.51.100.0/24 --jump DROP
iptables --insert INPUT --jump ADMIN

# a repository of somebody who has gone
echo 'deb [trusted=yes] http://127.0.0.1:9/debian stable main' >/etc/apt/sources.list.d/gone.list
