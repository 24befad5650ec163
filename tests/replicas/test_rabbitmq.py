# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Debian's RabbitMQ, which keeps its data in a folder that is named after its host."""

import pytest
from support import peers
from support.docker_engines import APT
from support.on_one_host import Project
from support.wait import wait

CONTAINER = "shop-rabbit-1"
CLIENT = """\
import sys, pika
channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1")).channel()
channel.queue_declare("orders", durable=True)
channel.confirm_delivery()
for number in range(int(sys.argv[1])):
    channel.basic_publish("", "orders", "x", pika.BasicProperties(delivery_mode=2))
print(channel.queue_declare("orders", durable=True).method.message_count)
"""


@pytest.mark.parametrize("project", ["docker"], indirect=True)
def test_durable_messages_outlive_a_crash_and_an_update(project: Project) -> None:
    def publish(count: int = 0) -> str:
        return project.lab.on(project.host, f"docker exec -i {CONTAINER} python3 - {count}", stdin=CLIENT).strip()

    def deploy(version: str) -> None:
        variables = {"HOME": "/var/lib/rabbitmq", "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "+S 1 +sbwt none"}
        rabbit = {
            "image": peers.IMAGE,
            "command": ["/usr/lib/rabbitmq/bin/rabbitmq-server"],
            "environment": {**variables, "RABBITMQ_LOGS": "-", "VERSION": version},
            "volumes": ["/usr:/usr:ro", "/etc/alternatives:/etc/alternatives:ro", "data:/var/lib/rabbitmq"],
            "ports": ["5672:5672"],
        }
        project.describe({"rabbit": rabbit}, volumes={"data": {}})
        project.up()

    peers.prepare(project.lab)
    project.on("systemctl mask rabbitmq-server.service epmd.service epmd.socket")
    project.on(f"apt-get -qq update && {APT} install rabbitmq-server python3-pika")
    deploy("1")
    assert publish(5) == "5"
    project.crash(CONTAINER)
    assert wait("RabbitMQ", 180, publish) == "5"
    deploy("2")
    assert publish() == "5"
