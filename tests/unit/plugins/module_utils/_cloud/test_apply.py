# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What has to be done so that a running host is as described."""

from __future__ import annotations

import json

import pytest
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import apply
from ansible_collections.flotilla.cluster.plugins.module_utils._cloud import model as models
from ansible_collections.flotilla.cluster.plugins.module_utils._host.model import LinkSpec, PathState, UnitState
from ansible_collections.flotilla.cluster.plugins.module_utils._host.system import user_command

HELLO = "/etc/systemd/system/hello.service"
TEXT = "[Service]\nExecStart=/bin/sleep infinity\n"
CONFIG = {
    "write_files": [{"path": "/etc/motd", "content": "hello\n"}],
    "coreos": {
        "units": [
            {"name": "hello.service", "command": "start", "content": TEXT},
            {"name": "old.service", "mask": True},
        ],
        "etcd2": {"name": "a"},
    },
}


def wanted(config=None, persistent=True, **addresses):
    return apply.desired_from(models.build(CONFIG if config is None else config, addresses), persistent)


def file_state(file, **changes):
    fields = {"kind": "file", "owner": file.owner, "group": file.group, "mode": file.mode, "content": file.content}
    return PathState(**{**fields, **changes})


def settled(desired, **changes):
    """A host that is as described."""
    plan = apply.make_plan(desired, apply.Observed())
    paths = {file.path: file_state(file) for file in plan.host.files}
    paths.update({path: PathState(kind="link", target=target) for path, target in desired.links.items()})
    units = {"hello.service": UnitState("loaded", "active", "running", "static")}
    return apply.Observed(**{"paths": paths, "units": units, "manifest": plan.manifest, **changes})


def test_a_fresh_host_gets_all_of_it():
    plan = apply.make_plan(wanted(), apply.Observed())
    assert [file.path for file in plan.host.files] == [
        HELLO,
        "/etc/systemd/system/etcd2.service.d/20-cloudinit.conf",
        "/etc/motd",
    ]
    assert LinkSpec("/etc/systemd/system/old.service", "/dev/null") in plan.host.links
    assert plan.host.reload
    assert plan.actions == (("start", "hello.service"),)


def test_a_host_that_is_right_is_left_alone():
    desired = wanted()
    assert not apply.make_plan(desired, settled(desired)).changed


def test_sections_go_where_they_are_wanted():
    assert "/run/systemd/system/etcd2.service.d/20-cloudinit.conf" in apply.paths_of(
        wanted(persistent=False), apply.Manifest()
    )


def test_what_runs_is_restarted_when_its_own_files_change():
    desired = wanted()
    observed = settled(desired)
    paths = {**observed.paths, HELLO: PathState("file", "root", 0, "root", 0, 0o644, content=b"[Service]\n")}
    assert apply.make_plan(desired, observed._replace(paths=paths)).actions == (("restart", "hello.service"),)
    paths = {**observed.paths, "/etc/motd": PathState("file", "root", 0, "root", 0, 0o644, content=b"")}
    assert apply.make_plan(desired, observed._replace(paths=paths)).actions == ()


def test_what_a_killed_call_left_is_made_up_for():
    desired = wanted()
    observed = settled(desired)
    plan = apply.make_plan(desired, observed._replace(manifest=observed.manifest._replace(pending=("hello.service",))))
    assert (plan.host.reload, plan.actions) == (True, (("restart", "hello.service"),))


def test_what_is_dropped_is_removed_and_stopped():
    observed = settled(wanted())
    plan = apply.make_plan(wanted({}), observed)
    assert set(plan.host.remove) == {
        "/etc/motd", HELLO, "/etc/systemd/system/etcd2.service.d/20-cloudinit.conf", "/etc/systemd/system/old.service",
        "/etc/systemd/system/multi-user.target.wants/hello.service",
    }  # fmt: skip
    assert plan.stop == ("hello.service",)
    assert plan.actions == ()
    assert plan.manifest == apply.Manifest()


def test_what_somebody_else_removed_needs_no_removal():
    observed = settled(wanted())
    assert apply.make_plan(wanted({}), observed._replace(paths={}, units={})).host.remove == ()


@pytest.mark.parametrize(
    ("command", "running", "touched", "action"),
    [
        ("start", False, False, "start"),
        ("start", True, False, ""),
        ("start", True, True, "restart"),
        ("restart", True, False, ""),
        ("stop", True, False, "stop"),
        ("stop", False, True, ""),
        ("reload", True, True, "reload"),
        ("try-restart", False, True, ""),
        ("reload-or-try-restart", True, False, ""),
        ("", True, True, ""),
    ],
)
def test_commands(command, running, touched, action):
    state = UnitState("loaded", "active" if running else "inactive", "running" if running else "dead")
    assert apply._action(models.Unit("a.service", command=command), state, touched) == action


def test_lines_of_others_are_kept():
    desired = wanted({"users": [{"name": "a", "ssh_authorized_keys": ["k2"]}], "coreos": {"update": {"group": "beta"}}})
    observed = apply.Observed(
        paths={
            "/etc/coreos/update.conf": PathState("file", "root", 0, "root", 0, 0o600, content=b"X=1\nGROUP=stable\n")
        },
        accounts={"a": apply.Account("", ("own", "k1"))},
        manifest=apply.Manifest(keys={"a": ("k1",)}),
    )
    plan = apply.make_plan(desired, observed)
    assert plan.keys == (("a", ("own", "k2")),)
    assert (plan.host.files[0].content, plan.host.files[0].mode) == (b"X=1\nGROUP=beta\n", 0o600)


def test_the_users_own_file_wins_over_lines_of_settings():
    """Both would be written in turn, one by each call."""
    own = {"path": "/etc/coreos/update.conf", "content": "GROUP=stable\n"}
    plan = apply.make_plan(wanted({"write_files": [own], "coreos": {"update": {"group": "beta"}}}), apply.Observed())
    assert [file.content for file in plan.host.files] == [b"GROUP=stable\n"]


def test_an_existing_user_keeps_all_but_password_and_keys():
    desired = wanted({"users": [{"name": "a", "shell": "/bin/zsh", "passwd": "$6$new"}]})
    plan = apply.make_plan(desired, apply.Observed(accounts={"a": apply.Account("$6$old")}))
    assert (plan.host.users, plan.passwords) == ((), (("a", "$6$new"),))


def test_what_is_in_the_way_is_told():
    paths = {"/etc/motd": PathState("directory"), "/etc/systemd/system/old.service": PathState("directory")}
    assert len(apply.make_plan(wanted(), apply.Observed(paths=paths)).problems) == 2


def test_the_command_that_makes_a_user():
    user = models.User("a", gecos="A", primary_group="users", groups=("x", "y"), system=True, no_create_home=True)
    assert user_command(apply.account_of(user)) == [
        "useradd", "--no-create-home", "--comment=A", "--no-user-group", "--system", "--gid=users", "--groups=x,y",
        "--shell=/bin/bash", "a",
    ]  # fmt: skip


def test_a_manifest_is_read_as_it_was_saved():
    manifest = apply.make_plan(wanted(), apply.Observed()).manifest
    assert apply.Manifest.from_data(json.loads(json.dumps(manifest._asdict()))) == manifest
    for damaged in ({}, {"files": []}, []):
        with pytest.raises((KeyError, TypeError, ValueError, AttributeError)):
            apply.Manifest.from_data(damaged)


@pytest.mark.parametrize(("persistent", "folder"), [(True, "/etc"), (False, "/run")])
def test_a_strategy_of_off_stops_and_masks_who_would_reboot(persistent, folder):
    desired = wanted({"coreos": {"update": {"reboot_strategy": "off"}}}, persistent)
    running = {"locksmithd.service": UnitState("loaded", "active", "running", "enabled")}
    plan = apply.make_plan(desired, apply.Observed(units=running))
    assert plan.host.links == (LinkSpec(f"{folder}/systemd/system/locksmithd.service", "/dev/null"),)
    assert plan.actions == (("stop", "locksmithd.service"),)
    assert apply.make_plan(desired, apply.Observed()).actions == ()


def test_who_reads_the_settings_of_updates_is_restarted_where_it_runs():
    desired = wanted({"coreos": {"update": {"group": "beta"}}})
    assert set(apply.units_of(desired, apply.Manifest())) == {"locksmithd.service", "update-engine.service"}
    running = {"update-engine.service": UnitState("loaded", "active", "running", "enabled")}
    assert apply.make_plan(desired, apply.Observed(units=running)).actions == (
        ("try-restart", "update-engine.service"),
    )


def test_an_owner_without_a_group_leaves_the_group_as_chown_does():
    entry = {"path": "/etc/x", "content": "x"}
    files = {
        owner: models.build({"write_files": [{**entry, "owner": owner}]}).files[0]
        for owner in ("elroy", "elroy:docker")
    }
    assert [(one.owner, one.group) for one in files.values()] == [("elroy", "root"), ("elroy", "docker")]


def test_what_was_there_before_is_not_taken_for_ours():
    """Dropping ssh.service from a description that only wanted it to run must not lock its owner out."""
    config = {
        "write_files": [{"path": "/etc/motd", "content": "hello\n"}],
        "coreos": {"units": [{"name": "ssh.service", "command": "start"}]},
    }
    running = {"ssh.service": UnitState("loaded", "active", "running", "enabled")}
    motd = {"/etc/motd": PathState("file", "root", 0, "root", 0, 0o644, content=b"hello\n")}
    before = apply.Observed(paths=motd, units=running)
    first = apply.make_plan(wanted(config), before)
    assert not first.changed
    later = apply.make_plan(wanted({}), before._replace(manifest=first.manifest))
    assert (later.host.disable, later.stop, later.host.remove) == ((), (), ())


def test_what_a_call_enabled_is_disabled_when_it_is_dropped():
    config = {"coreos": {"units": [{"name": "tool.service", "enable": True}]}}
    first = apply.make_plan(wanted(config), apply.Observed())
    now = apply.Observed(units={"tool.service": UnitState("loaded", file_state="enabled")}, manifest=first.manifest)
    assert apply.make_plan(wanted(config), now).manifest == first.manifest
    assert apply.make_plan(wanted({}), now).host.disable == ("tool.service",)


def test_a_unit_that_nobody_has_is_passed_over_until_it_is_there():
    units = [{"name": "etcd2.service", "command": "start"}, {"name": "hello.service", "command": "start"}]
    files = [{"path": "/etc/systemd/system/hello.service", "content": f"{TEXT}[Install]\n"}]
    desired = wanted({"write_files": files, "coreos": {"units": units}})
    absent = apply.Observed(units={"etcd2.service": UnitState(), "hello.service": UnitState()})
    plan = apply.make_plan(desired, absent)
    assert plan.missing == ("etcd2.service",)
    assert (plan.host.enable, plan.actions) == (("hello.service",), (("start", "hello.service"),))
    there = absent._replace(units={"etcd2.service": UnitState("loaded", file_state="disabled")})
    assert apply.make_plan(desired, there).actions[0] == ("start", "etcd2.service")


def test_an_instance_of_a_template_of_the_description_is_started_and_stopped():
    config = {
        "write_files": [{"path": "/etc/systemd/system/a@.service", "content": TEXT}],
        "coreos": {"units": [{"name": "a@1.service", "command": "start"}]},
    }
    first = apply.make_plan(wanted(config), apply.Observed(units={"a@1.service": UnitState()}))
    assert (first.missing, first.actions) == ((), (("start", "a@1.service"),))
    there = apply.Observed(
        paths={file.path: file_state(file) for file in first.host.files},
        units={"a@1.service": UnitState("loaded", "active", "running", "enabled")},
        manifest=first.manifest,
    )
    assert apply.make_plan(wanted({}), there).stop == ("a@1.service",)


def test_a_unit_of_the_system_that_loses_a_drop_in_goes_on():
    drop_in = {"name": "a.conf", "content": "[Service]\nNice=1\n"}
    config = {"coreos": {"units": [{"name": "docker.service", "command": "start", "drop_ins": [drop_in]}]}}
    running = {"docker.service": UnitState("loaded", "active", "running", "enabled")}
    first = apply.make_plan(wanted(config), apply.Observed(units=running))
    paths = {file.path: file_state(file) for file in first.host.files}
    later = apply.make_plan(wanted({}), apply.Observed(paths=paths, units=running, manifest=first.manifest))
    assert (later.stop, later.host.disable, later.actions) == ((), (), (("try-restart", "docker.service"),))


def test_what_has_become_the_clusters_is_neither_disabled_nor_restarted():
    """Members that restart all at once have no majority."""
    config = {"coreos": {"etcd": {"name": "a"}, "units": [{"name": "etcd.service", "enable": True}]}}
    first = apply.make_plan(wanted(config), apply.Observed())
    paths = {file.path: file_state(file) for file in first.host.files}
    running = {"etcd.service": UnitState("loaded", "active", "running", "enabled")}
    there = apply.Observed(paths=paths, units=running, manifest=first.manifest)
    assert apply.make_plan(wanted({}), there).host.disable == ("etcd.service",)
    plan = apply.make_plan(wanted({}), there._replace(cluster={"etcd.service"}))
    assert (plan.host.remove, plan.stop, plan.host.disable, plan.actions) == (tuple(paths), (), (), ())


def test_what_somebody_else_has_changed_since_stays():
    observed = settled(wanted())
    old = "/etc/systemd/system/old.service"
    paths = {
        **observed.paths,
        "/etc/motd": observed.paths["/etc/motd"]._replace(content=b"another role's\n"),
        old: PathState("link", target="/lib/systemd/system/new.service"),
    }
    plan = apply.make_plan(wanted({}), observed._replace(paths=paths))
    assert set(plan.left) == {"/etc/motd", old}
    assert not {"/etc/motd", old} & set(plan.host.remove)


def test_a_file_that_gets_only_lines_from_now_on_is_not_removed():
    first = apply.make_plan(
        wanted({"write_files": [{"path": "/etc/environment", "content": "A=1\n"}]}), apply.Observed()
    )
    there = apply.Observed(paths={"/etc/environment": file_state(first.host.files[0])}, manifest=first.manifest)
    plan = apply.make_plan(wanted({}, private_ipv4="192.0.2.1"), there)
    assert ([file.path for file in plan.host.files], plan.host.remove) == (["/etc/environment"], ())


def test_who_loses_settings_is_restarted():
    config = {"coreos": {"fleet": {"public_ip": "192.0.2.1"}}}
    first = apply.make_plan(wanted(config), apply.Observed())
    assert apply.units_of(wanted({}), first.manifest) == ["fleet.service"]
    there = apply.Observed(
        paths={file.path: file_state(file) for file in first.host.files},
        units={"fleet.service": UnitState("loaded", "active", "running", "enabled")},
        manifest=first.manifest,
    )
    assert apply.make_plan(wanted({}), there).actions == (("try-restart", "fleet.service"),)
    # and when the call that removed them was killed
    killed = there._replace(paths={}, manifest=apply.Manifest(pending=("fleet.service",)))
    assert apply.units_of(wanted({}), killed.manifest) == ["fleet.service"]
    assert apply.make_plan(wanted({}), killed).actions == (("try-restart", "fleet.service"),)


def test_a_template_is_not_asked_about_and_enabled_once():
    template = {"name": "a@.service", "enable": True, "content": TEXT + "[Install]\nDefaultInstance=1\n"}
    desired = wanted({"coreos": {"units": [template]}})
    assert apply.units_of(desired, apply.Manifest()) == []
    first = apply.make_plan(desired, apply.Observed())
    assert first.host.enable == ("a@.service",)
    there = apply.Observed(paths={file.path: file_state(file) for file in first.host.files}, manifest=first.manifest)
    assert not apply.make_plan(desired, there).changed
    assert apply.make_plan(wanted({}), there).host.disable == ("a@.service",)


def test_a_unit_that_is_masked_while_it_runs_is_not_restarted():
    desired = wanted({"coreos": {"units": [{"name": "old.service", "mask": True}]}})
    running = {"old.service": UnitState("loaded", "active", "running", "enabled")}
    assert apply.make_plan(desired, apply.Observed(units=running)).actions == ()


def test_a_killed_call_that_had_written_networks_is_made_up_for():
    desired = wanted({"networks": [{"name": "lan0", "dhcp": True}]})
    first = apply.make_plan(desired, apply.Observed())
    assert first.networkd
    there = apply.Observed(paths={file.path: file_state(file) for file in first.host.files}, manifest=first.manifest)
    assert not apply.make_plan(desired, there).changed
    assert apply.make_plan(desired, there._replace(manifest=first.manifest._replace(pending=first.touched))).networkd


def test_a_task_that_has_ended_well_is_not_run_again():
    unit = {"name": "format.service", "command": "start", "content": "[Service]\nType=oneshot\nExecStart=/bin/mkfs\n"}
    desired = wanted({"coreos": {"units": [unit]}})
    first = apply.make_plan(desired, apply.Observed())
    assert first.actions == (("start", "format.service"),)
    paths = {file.path: file_state(file) for file in first.host.files}
    paths.update({path: PathState(kind="link", target=target) for path, target in desired.links.items()})
    ended = UnitState("loaded", "inactive", "dead", "static")
    there = apply.Observed(paths=paths, units={"format.service": ended}, manifest=first.manifest)
    assert not apply.make_plan(desired, there).changed
    failed = there._replace(units={"format.service": ended._replace(active="failed", succeeded=False)})
    assert apply.make_plan(desired, failed).actions == (("start", "format.service"),)
    # nothing starts it at a boot
    runtime = wanted({"coreos": {"units": [unit]}}, persistent=False)
    assert apply.make_plan(runtime, there).actions == (("start", "format.service"),)


def test_an_owner_whom_nobody_knows_is_told_before_anything_is_changed():
    config = {
        "users": [{"name": "elroy"}],
        "write_files": [{"path": "/a", "owner": "elroy:elroy"}, {"path": "/b", "owner": "nobody-knows:staff"}],
    }
    plan = apply.make_plan(wanted(config), apply.Observed(groups=("root", "staff")))
    assert plan.problems == (
        "/b should belong to the user nobody-knows, which does not exist on the host; add it to users",
    )


def test_a_unit_that_gets_or_loses_its_install_section_still_starts_at_boot():
    def config(install):
        return {"coreos": {"units": [{"name": "a.service", "command": "start", "content": TEXT + install}]}}

    plain, installed = wanted(config("")), wanted(config("[Install]\nWantedBy=multi-user.target\n"))
    link = "/etc/systemd/system/multi-user.target.wants/a.service"
    paths = {link: PathState("link", target="/etc/systemd/system/a.service")}
    running = {"a.service": UnitState("loaded", "active", "running", "enabled")}
    first = apply.make_plan(plain, apply.Observed())
    gets = apply.make_plan(installed, apply.Observed(paths=paths, units=running, manifest=first.manifest))
    assert (gets.host.remove, gets.host.enable) == ((link,), ("a.service",))
    loses = apply.make_plan(plain, apply.Observed(paths=paths, units=running, manifest=gets.manifest))
    assert (loses.host.disable, loses.host.remove, loses.host.links) == ((), (), ())
    assert link in loses.manifest.links
