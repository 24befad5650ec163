# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A server and its clients for the containers of tests/network. Only the standard library.

peer.py serve PORT...         answers each line, by TCP and UDP, with NAME and the line; "big" with a megabyte, and
                              "who" with the client's address
peer.py listen PLACE          only reads from one connection, and prints the time at which it ends
peer.py ask KIND PLACE...     prints what each HOST:PORT answers by tcp or udp, or "-"
peer.py hold PLACE FILE       asks over one connection until the file is there, and prints "held" or "lost"
peer.py first PLACE NAME      asks until NAME answers, and prints the time
peer.py speed PLACE SECONDS   prints how many megabytes a second come over one connection
peer.py capture INTERFACE WORD FILE     prints how many packets had the word, and how many were seen
"""

from __future__ import annotations

import contextlib
import os
import socket
import socketserver
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

NAME = os.environ.get("NAME", "").encode()


def _greet(line: bytes, client: str) -> bytes:
    return (client.encode() if line == b"who\n" else NAME) + b" " + line


class Lines(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            self.wfile.write(b"x" * 2**20 + b"\n" if line == b"big\n" else _greet(line, self.client_address[0]))


class Datagrams(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        self.request[1].sendto(_greet(self.request[0], self.client_address[0]), self.client_address)


def serve(*ports: str) -> None:
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer.request_queue_size = 128
    for port in ports:
        place = ("", int(port))
        for server in (socketserver.ThreadingTCPServer(place, Lines), socketserver.UDPServer(place, Datagrams)):
            threading.Thread(target=server.serve_forever).start()


def _connect(kind: str, place: str, seconds: float) -> socket.socket:
    host, _colon, port = place.rpartition(":")
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    connection = socket.socket(family, socket.SOCK_STREAM if kind == "tcp" else socket.SOCK_DGRAM)
    connection.settimeout(seconds)
    if source := os.environ.get("SOURCE"):
        connection.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
        connection.bind((source, 0))
    connection.connect((host, int(port)))
    return connection


def _answer(kind: str, place: str) -> str:
    line = os.environ.get("LINE", "")
    try:
        with _connect(kind, place, float(os.environ.get("SECONDS", "5"))) as connection:
            connection.sendall(f"{line}\n".encode())
            answer = connection.makefile("rb").readline() if kind == "tcp" else connection.recv(9000)
    except OSError:
        return "-"
    return str(len(answer)) if line == "big" else answer.decode().partition(" ")[0].strip() or "?"


def ask(kind: str, *places: str) -> None:
    with ThreadPoolExecutor(32) as pool:
        print(*pool.map(lambda place: _answer(kind, place), places))


def hold(place: str, file: str) -> None:
    try:
        with _connect("tcp", place, 120) as connection, connection.makefile("rb") as lines:
            print("open", flush=True)
            is_last = False
            while not is_last:
                is_last = os.path.exists(file)
                connection.sendall(b"\n")
                if not lines.readline():
                    raise ConnectionResetError
                time.sleep(0.1)
    except OSError:
        print("lost")
    else:
        print("held")


def listen(place: str) -> None:
    with _connect("tcp", place, 120) as connection, contextlib.suppress(ConnectionResetError):
        print("open", flush=True)
        connection.recv(1)
    print(time.time())


def first(place: str, name: str) -> None:
    os.environ["SECONDS"] = "0.05"
    print("open", flush=True)
    for _try in range(6000):
        if _answer("tcp", place) == name:
            break
        time.sleep(0.01)
    print(time.time())


def speed(place: str, seconds: str) -> None:
    with _connect("tcp", place, 30) as connection, connection.makefile("rb") as lines:
        count, begun = 0, time.monotonic()
        connection.sendall(b"big\n" * 4)
        while time.monotonic() < begun + float(seconds):
            connection.sendall(b"big\n")
            count += len(lines.read(2**20 + 1))
        print(count / 1e6 / (time.monotonic() - begun))


def capture(interface: str, word: str, file: str) -> None:
    found = seen = 0
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(3)) as tap:
        tap.bind((interface, 0))
        tap.settimeout(0.1)
        print("open", flush=True)
        end = time.monotonic() + 60
        while not os.path.exists(file) and time.monotonic() < end:
            try:
                found, seen = found + (word.encode() in tap.recv(2**16)), seen + 1
            except TimeoutError:
                continue
    print(found, seen)


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
