# Copyright (c) 2026, flotilla.cluster contributors
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""What etcd answers part by part: watches, and snapshots."""

from __future__ import annotations

import typing as t

from .._http import Reply
from .._http_errors import ClusterError, HttpError
from .client import EtcdClient, Fields, b64, passing
from .refusal import EtcdError, refusal, unavailable


def watch_body(key: bytes, revision: int) -> dict[str, t.Any]:
    """The body of a watch of one key, from a revision on."""
    return {"create_request": {"key": b64(key), "start_revision": str(revision)}}


class EtcdStreamClient(EtcdClient):
    """A client that can also ask for streams."""

    def stream(self, path: str, body: dict[str, t.Any], *, silence: float) -> t.Iterator[Fields]:
        """The results of a streaming request, one by one; from the first member that sends any.

        :param silence: seconds that a member may send nothing
        :raises EtcdError: when a member refuses
        :raises EtcdUnavailable: when none answers
        :raises HttpError: when the stream breaks off
        """
        failures: dict[str, ClusterError] = {}
        for url in list(self._order):
            begun = False
            try:
                for result in self._results(url, path, body, silence):
                    begun = True
                    yield result
                return
            except (HttpError, EtcdError) as error:
                if begun or not passing(error):
                    raise
                self._move_back(url)
                failures[url] = error
        raise unavailable(path, failures)

    def _results(self, url: str, path: str, body: dict[str, t.Any], silence: float) -> t.Iterator[Fields]:
        if self._username and not self._authenticated:
            self._authenticate(url)
        headers = {"Authorization": self._token} if self._token else None
        rows = self._clients[url].rows(f"/v3{path}", body, headers=headers, silence=silence)
        if isinstance(rows, Reply):
            raise refusal(rows)
        for row in rows:
            reply = Reply(f"POST {url}/v3{path}", 200, row)
            data = reply.json_object()
            if "error" in data:
                raise refusal(reply)
            yield Fields(reply, data).object("result")
