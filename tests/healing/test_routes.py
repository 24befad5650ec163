# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The keys of routes, on the real HAProxy; certificates by DNS, from pebble by the real lego."""

import base64
import hashlib
import subprocess
from pathlib import Path

from support import pebble
from support.lab import Lab
from support.peers import Application, peer
from support.sick_machines import app, get
from support.wait import wait

LOGIN = f"Basic {base64.b64encode(b'ada:secret').decode()}"
HOST = "shop.example"


def test_paths_wildcards_redirects_and_guards(shop: Application, lab: Lab) -> None:
    hashed = subprocess.check_output(["openssl", "passwd", "-6", "secret"], text=True).strip().replace("$", "$$")
    everybody = {"allow": ["0.0.0.0/0", "::/0"]}
    web = [
        {"host": HOST, "access_log": True},
        {"host": HOST, "path": "/admin", "basic_auth": {"ada": hashed}, **everybody},
        {"host": HOST, "path": "/office", "allow": ["192.0.2.0/24"]},
        {"host": HOST, "path": "/near", "allow": [f"{lab.gateway}/32"]},
        {"host": f"www.{HOST}", "redirect": f"https://{HOST}/new"},
        {"host": f"closed.{HOST}", "maintenance": "<p>Back at 10, 100% sure</p>", **everybody},
        {"host": f"quick.{HOST}", "timeout": 1, **everybody},
    ]
    api = [{"host": HOST, "path": "/api/", "strip_path": True}, {"host": f"*.{HOST}"}]
    urls = ["--listen-client-urls=http://0.0.0.0:2379", "--advertise-client-urls=http://rpc:2379"]
    rpc = {**peer("rpc"), "command": ["etcd", *urls], "expose": ["2379"]}
    ours = {"web": {"listen": web}, "api": {"listen": api}, "rpc": {"listen": [{"port": 8082, "mode": "grpc"}]}}
    ours["inner"] = {"listen": [{"port": 8081, "mode": "tcp", "allow": ["192.0.2.1"]}]}
    services = {"web": app("web"), "api": app("api"), "rpc": rpc, "inner": app("inner")}
    shop.deploy(services, ours=ours)

    def ask(path: str, host: str = HOST, **headers: str) -> object:
        status, body = get(lab.addresses[1], path, Host=host, **headers)
        return f"{body['name']} {body['path']}" if status == 200 else (status, body) if status in (308, 503) else status

    paths = ["/?token=hidden", "/api", "/api/a?b", "/apis", "/office/a", "/near"]
    assert [*map(ask, paths)] == ["web /?token=hidden", "api /", "api /a?b", "web /apis", 403, "web /near"]
    assert ask("/office", X_Forwarded_For="192.0.2.1") == 403
    assert [*map(ask, ["/admin", "/Admin/", "//admin", "/%61dmin", "/a/../admin"])] == [401, 401, 401, 401, 400]
    assert ask("/admin", Authorization=LOGIN) == "web /admin"
    assert [ask("/", f"{name}.{HOST}") for name in ("any", "a.b")] == ["api /", 404]
    assert ask("/a?b", f"www.{HOST}") == (308, f"https://{HOST}/new/a?b")
    assert ask("/", f"closed.{HOST}") == (503, "<p>Back at 10, 100% sure</p>")
    assert ask("/slow/2", f"quick.{HOST}") == 504
    assert lab.on(lab.hosts[0], "curl -s http://127.0.0.1:8081 || echo refused") == "refused\n"
    assert lab.on(lab.hosts[0], "env -i /usr/bin/etcdctl --endpoints=http://127.0.0.1:8082 put a b") == "OK\n"
    logs = shop.flotilla("logs", "web")
    assert f'{lab.gateway} "GET {HOST}/apis" 200 ' in logs
    assert ("hidden" in logs, "/near" in logs) == (False, False)

    ours["api"]["listen"] = [*api, {"host": HOST, "path": "/admin"}]
    said = shop.deploy(services, ours=ours, fails=True)
    assert f"{HOST}/admin more than once" in said


def test_a_wildcard_certificate_by_dns_with_a_downloaded_lego(shop: Application, lab: Lab, tmp_path: Path) -> None:
    with pebble.authority(lab.gateway, tmp_path) as authority:
        control = f"http://{lab.gateway}:{pebble.DNS_CONTROL}/set-txt"
        hook = f"""#!/bin/sh\ntest "$TOKEN" = first-token || {{ echo bad "$TOKEN" >&2; exit 1; }}
            test "$1" != present || curl -sf -d "{{\\"host\\": \\"$2\\", \\"value\\": \\"$3\\"}}" {control}"""
        lab.on_all("install /dev/stdin /usr/local/bin/dns-hook", stdin=hook)
        lab.on_all("cat >/root/pebble.pem", stdin=authority.trusted.read_text())
        lab.on_all("tar --create --gzip --mtime=@0 --file=/root/lego.tar.gz --directory=/usr/bin lego")
        archive = subprocess.check_output([*lab.ssh(lab.hosts[0]), "cat /root/lego.tar.gz"])
        variables = {"EXEC_PATH": "/usr/local/bin/dns-hook", "TOKEN": "first-token", "EXEC_POLLING_INTERVAL": 1}
        acme = {
            "email": "ops@shop.example",
            "directory_url": authority.url,
            "ca_file": "/root/pebble.pem",
            "dns_provider": "exec",
            "dns_environment": variables,
            "dns_resolvers": [f"{lab.gateway}:{pebble.DNS}"],
        }

        def deploy(fails: bool = False, **more: object) -> str:
            ours = {"listen": [{"host": f"*.{HOST}", "tls": True}], "acme": {**acme, **more}}
            return shop.deploy({"web": app("web")}, ours={"web": ours}, fails=fails)

        assert 'lego knows no DNS provider "nowhere"' in deploy(True, dns_provider="nowhere")
        assert 'built without the DNS provider "cloudflare"' in deploy(True, dns_provider="cloudflare")
        assert "has the checksum" in deploy(True, lego_url="file:///root/lego.tar.gz", lego_sha256="0" * 64)
        said = deploy(True, dns_environment={**variables, "TOKEN": "wrong-token"})
        assert ("no certificate for *." in said, "wrong-token" in said) == (True, False)
        deploy(lego_url="file:///root/lego.tar.gz", lego_sha256=hashlib.sha256(archive).hexdigest())
        assert "first-token" not in lab.fleetctl("cat shop-web-sites-acme")
        curl = ["curl", "-sf", "--noproxy", "*", "--cacert", str(authority.roots), f"https://a.{HOST}/"]
        resolved = [*curl, "--resolve", f"a.{HOST}:443:{lab.addresses[2]}"]
        wait("the site", 20, lambda: b'"web"' in subprocess.run(resolved, capture_output=True, check=False).stdout)
        assert get(lab.addresses[0], "/b", Host=f"a.{HOST}") == (308, f"https://a.{HOST}/b")
