# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""What a container of Molecule's docker or podman driver needs before site.yml can treat it as a machine."""

from __future__ import annotations

from .._localhosts.plan import HostsError
from .._localhosts.system import Progress
from .machines import Container

_INSTALL_SECONDS = 900

# Prints one line each: the first process, and the file system on which docker would keep its images.
_LOOK = "cat /proc/1/comm; mkdir -p /var/lib/docker; stat --file-system --format=%T /var/lib/docker"

# Prints "changed" last, unless it has run before.
_PREPARE = r"""
unit=/etc/systemd/system/flotilla-shared-mounts.service
if [ -e $unit ]; then exit; fi

# What every server has and images leave out.
missing=
for need in python3:python3 dbus-daemon:dbus ip:iproute2 ps:procps; do
    command -v "${need%:*}" >/dev/null || missing="$missing ${need#*:}"
done
if command -v apt-get >/dev/null; then
    # It keeps services from starting while an image is built.
    rm -f /usr/sbin/policy-rc.d
    if [ -n "$missing" ]; then
        apt-get -qq update
        DEBIAN_FRONTEND=noninteractive apt-get -qq -y --no-install-recommends install $missing python3-apt </dev/null
    fi
elif [ -n "$missing" ]; then
    echo "the image lacks$missing: install that in it" >&2
    exit 1
fi

# Containers of one image often share its machine ID, by which fleet tells machines apart.
rm -f /var/lib/dbus/machine-id
umount /etc/machine-id 2>/dev/null || : # not every engine mounts it
tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id

# A privileged container sees the consoles of the machine that it runs on.
ln -sf /dev/null /etc/systemd/system/getty.target

# The engine sets up the network. This would wait two minutes for systemd-networkd to do so, and etcd with it.
ln -sf /dev/null /etc/systemd/system/systemd-networkd-wait-online.service

# systemd does this by itself only outside of containers, and cannot hand credentials to services without it.
mkdir -p /etc/systemd/system/sysinit.target.wants
ln -sf $unit /etc/systemd/system/sysinit.target.wants/
printf '%s\n' '[Unit]' 'Description=Share mounts between namespaces' DefaultDependencies=no Before=sysinit.target \
    '[Service]' Type=oneshot 'ExecStart=/bin/mount --make-rshared /' >$unit
echo changed
"""


def problems(privileged: bool, address: str, first_process: str, file_system: str) -> list[str]:
    """What a platform in molecule.yml lacks, judged by its running container; each entry names the fix."""
    checks = (
        (privileged, "it is not privileged (add 'privileged: true')"),
        (address, "it has no IPv4 address (put all platforms on one bridge network; run podman as root)"),
        (
            first_process == "systemd",
            f"its first process is {first_process} (use an image with systemd and 'command: /lib/systemd/systemd')",
        ),
        (
            file_system not in ("overlayfs", "fuseblk"),
            "docker cannot keep images on its overlay file system (add 'volumes: [/var/lib/docker]')",
        ),
    )
    return [problem for passed, problem in checks if not passed]


def find(engine: str, name: str) -> Container:
    """The running container of a platform. Raises HostsError if it cannot become a machine."""
    container = Container(name, next(iter(Container(name, "", engine).networks().values()), ""), engine)
    first_process, file_system = container.shell(_LOOK).splitlines()
    privileged = container.inspect()["HostConfig"]["Privileged"]
    if found := problems(privileged, container.address, first_process, file_system):
        raise HostsError(
            f"container {name} cannot be a machine: {'; '.join(found)}. Change its platform in molecule.yml, then"
            " run 'molecule destroy'"
        )
    return container


def prepare(container: Container) -> bool:
    """Install and configure what is missing; returns whether the container has changed and needs a reboot."""
    container.wait_for_boot()
    return container.shell(_PREPARE, _INSTALL_SECONDS).endswith("changed\n")


def reboot(container: Container, progress: Progress) -> None:
    """Restart it, so that systemd and the journal use the new machine ID."""
    container.kill(progress)
    container.start(progress)
