# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Container images under official names, made of Debian's packages, for hosts that reach no registry.

All share one layer with the real programs and one with ``rootfs/``; an image is no more than its configuration.
"""

import hashlib
import io
import json
import os
import tarfile
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

from localhosts import image
from localhosts.system import Progress, locked, run

HERE = Path(__file__).resolve().parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache"))) / "flotilla" / "images"

PACKAGES = (
    "busybox-static",
    "caddy",
    "curl",
    "gettext-base",
    "gunicorn",
    "mariadb-client",
    "mariadb-server-core",
    "nginx-light",
    "postgresql",
    "prometheus",
    "prometheus-node-exporter",
    "python3-bottle",
    "python3-pika",
    "python3-psycopg2",
    "python3-pymysql",
    "python3-redis",
    "rabbitmq-server",
    "redis-server",
)

# No database is made while packages are installed. What goes at the end is large, and nothing here needs it: Perl and
# locales, the compiler that PostgreSQL loads for long queries alone, most clients of MariaDB and RabbitMQ.
_SCRIPT = r"""
export DEBIAN_FRONTEND=noninteractive LC_ALL=C.UTF-8
printf 'path-exclude=%s\n' '/usr/share/doc/*' '/usr/share/man/*' '/usr/share/locale/*' '/usr/share/javascript/*' \
    '/usr/lib/*/libLLVM*' '/usr/lib/*/libz3*' >/etc/dpkg/dpkg.cfg.d/small
mkdir -p /etc/postgresql-common
echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
apt-get update
apt-get -y -o Dpkg::Use-Pty=0 -o Dpkg::Options::=--force-unsafe-io -o Dpkg::Options::=--force-confold \
    --no-install-recommends install PACKAGES
useradd --system --user-group --home-dir /var/lib/mysql mysql
/bin/busybox --install -s /usr/local/bin
for name in /usr/local/bin/*; do
    if [ -e "/usr/bin/${name##*/}" ] || [ -e "/usr/sbin/${name##*/}" ]; then rm "$name"; fi
done
ln -s redis-cli /usr/bin/valkey-cli
cd /usr/bin
rm -rf mariadb-binlog mariadb-[c-hj-z]* innochecksum mysql* perror replace resolve_stack_dump promtool perl* \
    /usr/lib/rabbitmq/lib/*/escript/rabbitmq-[e-z]* /usr/share/perl /usr/lib/*/perl /usr/share/i18n \
    /usr/share/doc/* /usr/share/locale/* /var/lib/apt/lists/* /var/cache/apt/* /var/cache/debconf/* /var/log/* \
    /var/lib/postgresql/* /var/lib/redis/* /var/lib/rabbitmq/* /var/lib/prometheus/* /etc/apt/apt.conf.d/90local
"""


@dataclass(frozen=True)
class Official:
    """What the configurations of an application's images say; each of ``names`` is an image, with its tag."""

    names: Sequence[str]
    entrypoint: Sequence[str]
    command: Sequence[str] = ()
    ports: Sequence[str] = ()
    volumes: Sequence[str] = ()
    environment: dict[str, str] = field(default_factory=dict)
    health: str = ""
    user: str = ""
    folder: str = "/"
    stop_signal: str = "SIGTERM"


def standin(
    *names: str,
    ports: Sequence[int] = (),
    volumes: Sequence[str] = (),
    command: Sequence[str] = ("serve",),
    health: str = "",
    **settings: str,
) -> Official:
    """An application that is not packaged (``rootfs/srv/standin``); ``settings`` are its own, by their names there."""
    environment = {f"STANDIN_{name.upper()}": value for name, value in settings.items()}
    environment["STANDIN_PORTS"] = " ".join(map(str, ports))
    opened = [f"{port}/tcp" for port in ports]
    return Official(names, ["/entrypoint"], command, opened, volumes, environment, health)


def postgres(*names: str, health: str = "") -> Official:
    return Official(
        names,
        ["/entry/postgres"],
        ["postgres"],
        ["5432/tcp"],
        ["/var/lib/postgresql/data"],
        {"PGDATA": "/var/lib/postgresql/data", "LANG": "C.UTF-8"},
        health,
        stop_signal="SIGINT",
    )


IMAGES = (
    postgres("postgres:13", "postgres:14", "postgres:15-alpine", "postgres:17-alpine"),
    postgres("immich-app/postgres:14-vectorchord0.4.3", health="pg_isready --username=$POSTGRES_USER"),
    Official(["mariadb:10.11-jammy"], ["/entry/mariadb"], ["mariadbd"], ["3306/tcp"], ["/var/lib/mysql"]),
    Official(
        ["redis:7.2-bookworm", "redis:8-alpine"],
        ["/entry/redis"],
        ["redis-server"],
        ["6379/tcp"],
        ["/data"],
        folder="/data",
    ),
    Official(
        ["valkey/valkey:8-bookworm"], ["/entry/redis"], ["valkey-server"], ["6379/tcp"], ["/data"], folder="/data"
    ),
    Official(
        ["rabbitmq:4-alpine"],
        ["/entry/rabbitmq"],
        ["rabbitmq-server"],
        ["5672/tcp"],
        ["/var/lib/rabbitmq"],
        {"HOME": "/var/lib/rabbitmq"},
    ),
    Official(
        ["nginx:1.28-alpine"],
        ["/entry/nginx"],
        ["nginx", "-g", "daemon off;"],
        ["80/tcp"],
        stop_signal="SIGQUIT",
    ),
    Official(
        ["caddy:2"],
        [],
        ["caddy", "run", "--config", "/etc/caddy/Caddyfile", "--adapter", "caddyfile"],
        ["80/tcp", "443/tcp", "443/udp"],
        environment={"XDG_CONFIG_HOME": "/config", "XDG_DATA_HOME": "/data"},
    ),
    Official(
        ["prom/prometheus:v3.4.1", "prom/prometheus:v3.5.0"],
        ["/bin/prometheus"],
        ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"],
        ["9090/tcp"],
        ["/prometheus"],
        folder="/prometheus",
    ),
    Official(["prom/node-exporter:v1.9.1"], ["/bin/prometheus-node-exporter"], [], ["9100/tcp"], user="nobody"),
    Official(["python:3.13-slim"], [], ["python3"]),
    standin(
        "wordpress:6.8-apache",
        "wordpress:6.9-apache",
        ports=[80],
        volumes=["/var/www/html"],
        database="mysql://$WORDPRESS_DB_USER:$WORDPRESS_DB_PASSWORD@$WORDPRESS_DB_HOST/$WORDPRESS_DB_NAME",
    ),
    standin(
        "gitea/gitea:1.24",
        ports=[3000, 22],
        volumes=["/data"],
        health_path="/api/healthz",
        database="postgres://$GITEA__database__USER:$GITEA__database__PASSWD@$GITEA__database__HOST"
        "/$GITEA__database__NAME",
    ),
    standin(
        "requarks/wiki:2.5",
        "requarks/wiki:2.6",
        ports=[3000, 3443],
        database="postgres://$DB_USER:$DB_PASS@$DB_HOST:$DB_PORT/$DB_NAME",
    ),
    standin(
        "immich-app/immich-server:v1.135",
        ports=[2283],
        health="curl --fail --silent http://localhost:2283/api/server/ping",
        health_path="/api/server/ping",
        database="postgres://$DB_USERNAME:$DB_PASSWORD@database/$DB_DATABASE_NAME",
        cache="redis://redis:6379/0",
        peer="http://immich-machine-learning:3003/ping",
    ),
    standin(
        "immich-app/immich-machine-learning:v1.135",
        ports=[3003],
        health="curl --fail --silent http://localhost:3003/ping",
        health_path="/ping",
    ),
    standin("miniflux/miniflux:2.2.9", "miniflux/miniflux:2.2.10", ports=[8080], database="$DATABASE_URL"),
    standin(
        "grafana/grafana:12.0.1",
        ports=[3000],
        volumes=["/var/lib/grafana"],
        health_path="/api/health",
        database="sqlite:/var/lib/grafana/grafana.db",
        peer="http://prometheus:9090/-/ready",
    ),
    standin(
        "apache/airflow:3.0.2",
        ports=[8080, 8974],
        health_path="/api/v2/version",
        migrated="true",
        database="$AIRFLOW__DATABASE__SQL_ALCHEMY_CONN",
        queue="$AIRFLOW__CELERY__BROKER_URL",
    ),
    standin(
        "mayanedms/mayanedms:s4.9",
        ports=[8000],
        volumes=["/var/lib/mayan"],
        database="postgres://$MAYAN_DATABASE_USER:$MAYAN_DATABASE_PASSWORD@$MAYAN_DATABASE_HOST/$MAYAN_DATABASE_NAME",
        cache="$MAYAN_CELERY_RESULT_BACKEND",
        queue="$MAYAN_CELERY_BROKER_URL",
    ),
    standin(
        "vaultwarden/server:1.34.1-alpine",
        ports=[80],
        volumes=["/data"],
        health="curl --fail --silent http://localhost:80/alive",
        health_path="/alive",
        database="sqlite:/data/db.sqlite3",
    ),
)


def archive() -> Path:
    """What ``docker load`` takes for all images. Raises HostsError.

    It is made when there is none of this state: in five minutes the first time, in ten seconds when only files of this
    folder have changed.
    """
    progress, origin = Progress(), image.read_origin(None)
    base = image.first_layer(origin, "containers", PACKAGES, _SCRIPT)
    image.build(progress, [base], origin)
    files = _layer_of(HERE / "rootfs")
    key = hashlib.sha256(f"{base.key} {IMAGES}".encode() + files).hexdigest()[:12]
    path = CACHE / f"{key}.tar"
    with locked(CACHE / ".lock", progress, "the archive of images", 600):
        if not path.exists():
            for older in CACHE.glob("*.tar"):
                older.unlink()
            with progress.step("archive of container images"):
                _write(path, base.directory / "root", files, origin.architecture)
    return path


def _write(path: Path, root: Path, files: bytes, architecture: str) -> None:
    draft, packed = path.with_suffix(".new"), path.with_suffix(".layer")
    run("tar", "--create", f"--file={packed}", f"--directory={root}", "--sort=name", "--numeric-owner",
        "--exclude=./dev/*", ".", timeout=300)  # fmt: skip
    with packed.open("rb") as stream:
        layers = [hashlib.file_digest(stream, "sha256").hexdigest(), hashlib.sha256(files).hexdigest()]
    version = next(root.glob("usr/lib/postgresql/*/bin")).relative_to(root)
    search = f"/{version}:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
    manifest = []
    with tarfile.open(draft, "w") as tar:
        tar.add(packed, "programs.tar")
        _add(tar, "files.tar", files)
        for official in IMAGES:
            for name in official.names:
                config = json.dumps(_configuration(official, name, layers, architecture, search)).encode()
                file = f"{hashlib.sha256(config).hexdigest()}.json"
                _add(tar, file, config)
                manifest.append({"Config": file, "RepoTags": [name], "Layers": ["programs.tar", "files.tar"]})
        _add(tar, "manifest.json", json.dumps(manifest).encode())
    packed.unlink()
    draft.replace(path)


def _configuration(
    official: Official, name: str, layers: Sequence[str], architecture: str, search: str
) -> dict[str, object]:
    repository, _colon, version = name.rpartition(":")
    environment = {"PATH": search, **official.environment}
    if official.entrypoint == ["/entrypoint"]:
        environment |= {"STANDIN_NAME": repository, "STANDIN_VERSION": version}
    config = {
        "Env": [f"{key}={value}" for key, value in environment.items()],
        "Entrypoint": official.entrypoint or None,
        "Cmd": official.command or None,
        "ExposedPorts": {port: {} for port in official.ports},
        "Volumes": {folder: {} for folder in official.volumes},
        "WorkingDir": official.folder,
        "User": official.user,
        "StopSignal": official.stop_signal,
        # a name that is no tag of a version of its own would have the same configuration
        "Labels": {"org.opencontainers.image.ref.name": name},
    }
    if official.health:
        config["Healthcheck"] = {"Test": ["CMD-SHELL", official.health]}
    digests = [f"sha256:{layer}" for layer in layers]
    return {
        "architecture": architecture,
        "os": "linux",
        "config": config,
        "rootfs": {"type": "layers", "diff_ids": digests},
        "history": [{"created_by": "tests/compose/images.py"} for _layer in layers],
    }


def _layer_of(folder: Path) -> bytes:
    """The files of a folder as a layer, which belong to root and have no time."""

    def plain(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid = member.gid = member.mtime = 0
        member.uname = member.gname = ""
        return member

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for path in sorted(folder.iterdir()):
            tar.add(path, path.name, filter=plain)
    return packed.getvalue()


def _add(tar: tarfile.TarFile, name: str, content: bytes) -> None:
    member = tarfile.TarInfo(name)
    member.size = len(content)
    tar.addfile(member, io.BytesIO(content))


if __name__ == "__main__":
    print(archive())
