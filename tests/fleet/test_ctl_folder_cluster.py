# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The commands find the cluster of the current folder, and take nothing from it but where ssh logs in."""

import os
import shlex

import pytest

from flotilla.cli.fleetctl.commands import GLOBAL_FLAGS
from flotilla.cli.fleetctl.main import complete_options, read_words
from flotilla.cli.flotilla.arguments import parse
from flotilla.cli.flotilla.context import Context
from flotilla.client.flags import Options
from flotilla.messages.errors import CtlError, UsageError


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    (tmp_path / "app/src").mkdir(parents=True)
    monkeypatch.chdir(tmp_path / "app/src")
    return tmp_path


def write(folder, cluster="flotilla", **variables):
    path = folder / ".pki" / cluster / "fleetctl.conf"
    path.parent.mkdir(parents=True)
    values = {"TUNNEL": "found", **variables}
    path.write_text("".join(f"FLEETCTL_{name}={shlex.quote(value)}\n" for name, value in values.items()))
    return path


def read(*words):
    """Return the options of flotilla. Nothing connects."""
    return Context(parse([*words, "ls"])).session.options


def test_both_commands_find_it_from_a_subfolder(folder):
    tunnel, more = "192.0.2.1,2001:db8::1,[2001:db8::2]:2222,a.example:22", "-i '/my keys/a' -o ProxyJump=ada@gate -Jb"
    write(folder, TUNNEL=tunnel, SSH_USERNAME="ada", SSH_OPTIONS=more)
    for options in (read(), read_words(["list-units"])[1]):
        assert [options.text(name) for name in ("tunnel", "ssh-username", "ssh-options")] == [tunnel, "ada", more]


@pytest.mark.parametrize("name", ["tunnel", "endpoint", "access-key", "cluster"])
def test_a_flag_or_a_variable_wins(folder, monkeypatch, name):
    write(folder, SSH_USERNAME="ada")
    value = str(write(folder / "other", TUNNEL="named")) if name == "cluster" else "named"
    assert read(f"--{name}={value}").text("ssh-username") == ""
    monkeypatch.setenv(f"FLEETCTL_{name.upper().replace('-', '_')}", value)
    assert read().text("ssh-username") == ""


def test_a_job_without_its_key_does_not_fall_back_to_it(folder, monkeypatch):
    write(folder)
    monkeypatch.setenv("FLEETCTL_ACCESS_KEY", "")
    with pytest.raises(UsageError, match="is empty"):
        read()


def test_a_machine_keeps_its_own_cluster(folder):
    socket = write(folder)  # any file stands for it
    options = Options(
        one._replace(default=f"unix://{socket}") if one.name == "endpoint" else one for one in GLOBAL_FLAGS
    )
    complete_options(options, {})
    assert options.text("tunnel") == ""


@pytest.mark.parametrize("name", ["inventory.yml", ".pki/flotilla/etcd-client-ca.crt"])
def test_a_cluster_further_up_does_not_stand_in_for_one_that_is_not_set_up(folder, name):
    write(folder)
    (folder / "app" / name).parent.mkdir(parents=True, exist_ok=True)
    (folder / "app" / name).touch()
    assert read().text("tunnel") == ""


def test_of_several_clusters_none_is_guessed(folder):
    write(folder, "prod")
    write(folder, "staging")
    with pytest.raises(CtlError, match=r"several clusters.*prod.*staging"):
        read()
    assert read_words(["help"])[0] == "help"
    assert Context(parse(["init", "a"])).session.options.given == set()


@pytest.mark.parametrize(
    ("name", "value"),
    [
        *(
            ("SSH_OPTIONS", f"-o {one}")
            for one in ("ProxyCommand=true", "PKCS11Provider=a", "StrictHostKeyChecking=no")
        ),
        *(("SSH_OPTIONS", one) for one in ("-F a", "-A", "-i /a -oProxyCommand=true", "-i pkcs11:a", "-J '$(a)'", "'")),
        ("SSH_OPTIONS", "-o 'Port=22\nProxyCommand=true'"),
        *((name, one) for name in ("TUNNEL", "SSH_USERNAME") for one in ("-oProxyCommand=true", "a;b", "`a`")),
        ("ENDPOINT", "https://other.example"),
        ("KNOWN_HOSTS_FILE", "hosts"),
    ],
)
def test_a_file_that_nobody_has_named_says_only_where_to_log_in(folder, name, value):
    write(folder, **{name: value})
    with pytest.raises(CtlError, match=f"FLEETCTL_{name}"):
        read()


def test_a_file_that_is_named_may_say_more(folder):
    path = write(folder, SSH_OPTIONS="-o ProxyCommand=true")
    assert read(f"--cluster={path}").text("ssh-options") == "-o ProxyCommand=true"


def test_the_file_of_another_user_is_not_taken(folder, monkeypatch):
    owner = write(folder).stat().st_uid
    monkeypatch.setattr(os, "getuid", lambda: owner + 1)
    with pytest.raises(CtlError, match="belongs to another user"):
        read()


@pytest.mark.parametrize(
    "hosts",
    [
        "{a: {ansible_host: 192.0.2.9}, b: {ansible_host: '2001:db8::1'}}",
        "{a: {ansible_host: 192.0.2.9}, node.example: }",
        "{'node-[1:3]': }",
        "{a: {ansible_host: '{{ address }}'}}",
    ],
)
def test_an_inventory_that_may_have_one_of_the_machines_agrees(folder, hosts):
    write(folder, TUNNEL=(tunnel := "192.0.2.1,[2001:db8::1]:2222,node.example:22"))
    (folder / "inventory.yml").write_text(f"machines: {{hosts: {hosts}}}")
    assert read().text("tunnel") == tunnel


def test_the_machines_of_another_inventory_or_branch_are_not_reached(folder):
    write(folder, TUNNEL="192.0.2.1,192.0.2.2")
    (folder / "inventory.yml").write_text("machines: {hosts: {a: {ansible_host: 192.0.2.11}}}  # was 192.0.2.1")
    with pytest.raises(CtlError, match=r"leads to 192\.0\.2\.1,192\.0\.2\.2, which .*inventory\.yml does not have"):
        read()


def test_the_last_run_does_not_decide_between_two_inventories(folder):
    cluster = write(folder, TUNNEL="a").parent
    for name, tunnel in {"live.yml": "a", "same.yml": "b,a", "test.yml": "c"}.items():
        (folder / name).touch()
        (cluster / f"fleetctl.{name}.conf").write_text(f"FLEETCTL_TUNNEL={tunnel}\n")
    with pytest.raises(CtlError, match=r"several clusters: choose one with --cluster=\S+fleetctl.live.yml.conf or"):
        read()
    assert read(f"--cluster={cluster}/fleetctl.test.yml.conf").text("tunnel") == "c"
    (folder / "test.yml").unlink()
    assert read().text("tunnel") == "a"
