# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Routes of compose files behind a load balancer, on real hosts: this machine is the balancer and the client."""

import json
import subprocess
from pathlib import Path

from support import pebble
from support.lab import Lab
from support.peers import Application
from support.sick_machines import app, get

HOST = "shop.example"


def curl(*words: object) -> str:
    command = ["curl", "-s", "--noproxy", "*", "-m", "20", *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, check=False).stdout


def test_sessions_limits_and_proxy_headers(shop: Application, lab: Lab, tmp_path: Path) -> None:
    listen = [
        {"host": HOST, "sticky_sessions": True, "access_log": True},
        {"host": HOST, "path": "/login", "rate_limit": "2/h"},
        {"port": 8081, "accept_proxy": [lab.gateway]},
    ]
    ours = {"web": {"listen": listen, "trusted_proxies": [lab.gateway]}}

    def ask_all(jar: str) -> set[str]:
        """Return the machines whose replicas answer one client, which asks each machine three times."""
        cookies = ["-b", tmp_path / jar, "-c", tmp_path / jar, f"http://{HOST}/"]
        answers = (curl("--resolve", f"{HOST}:80:{address}", *cookies) for address in lab.addresses * 3)
        return {json.loads(answer)["machine"] for answer in answers}

    shop.deploy({"web": app("web")}, ours=ours)
    (first,) = ask_all("early")
    shop.deploy({"web": app("web", deploy={"replicas": 3})}, ours=ours)
    assert ask_all("early") == {first}
    later = [ask_all(f"client-{number}") for number in range(6)]
    assert [*map(len, later)] == [1] * 6
    assert len(set().union(*later)) > 1

    asked = [(0, "192.0.2.1")] * 3 + [(0, "192.0.2.2"), (1, "192.0.2.1")]
    statuses = [get(lab.addresses[number], "/login", Host=HOST, X_Forwarded_For=client)[0] for number, client in asked]
    assert statuses == [200, 200, 429, 200, 200]
    assert get(lab.addresses[0], "/logged", Host=HOST, X_Forwarded_For="192.0.2.7")[0] == 200
    assert f'192.0.2.7 "GET {HOST}/logged" 200 ' in shop.flotilla("logs", "web")

    url = f"http://{lab.addresses[2]}:8081/"
    assert '"web"' in curl("--haproxy-protocol", url)
    assert "400" in lab.on(lab.hosts[0], f"curl -s --haproxy-protocol {url}")


def test_a_shared_host_with_a_certificate_behind_a_balancer(shop: Application, lab: Lab, tmp_path: Path) -> None:
    blog, line = Application(lab, tmp_path / "blog", "blog"), f"{lab.addresses[0]} {HOST}"
    guest = {"web": {"listen": [{"host": HOST, "path": "/blog", "tls": "shared"}]}}
    lab.on_all(f"echo {line} >>/etc/hosts")
    try:
        with pebble.authority(lab.gateway, tmp_path) as authority:
            authority.lead_to(lab.addresses[1])
            lab.on_all("cat >/root/pebble.pem", stdin=authority.trusted.read_text())
            acme = {"email": "ops@shop.example", "directory_url": authority.url, "ca_file": "/root/pebble.pem"}
            site: dict[str, object] = {"host": HOST, "tls": True}
            ours = {"web": {"listen": [site], "acme": acme, "trusted_proxies": [lab.gateway]}}
            shop.deploy({"web": app("shop")}, ours=ours)
        assert "belongs to the application shop" in blog.deploy({"web": app("blog")}, ours=guest, fails=True)
        site["shared_with"] = ["blog"]
        shop.deploy({"web": app("shop")}, ours=ours)
        blog.deploy({"web": app("blog")}, ours=guest)
        for path, name in (("/", "shop"), ("/blog", "blog")):
            secure = ["--cacert", authority.roots, "--resolve", f"{HOST}:443:{lab.addresses[2]}"]
            assert json.loads(curl(*secure, f"https://{HOST}{path}"))["name"] == name
            assert get(lab.addresses[2], path, Host=HOST, X_Forwarded_Proto="https")[1]["name"] == name
            assert get(lab.addresses[2], path, Host=HOST) == (308, f"https://{HOST}{path}")
        assert curl("-w", " %{http_code}", f"http://{lab.addresses[2]}/up") == "the proxy is up 200"
    finally:
        lab.on_all(f"grep -vxF '{line}' /etc/hosts >/root/hosts; cat /root/hosts >/etc/hosts")
        if "blog" in blog.flotilla("ls").split():
            blog.flotilla("down", "--yes")
