"""The HTTP API on loopback, and a small client for it.

`start_api` gives a `ServedCluster` of real processes an API. `PaperApi` runs the real server in this process, for a
`Pocket` on an in-memory chain.
"""

from __future__ import annotations

import json
import os
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPResponse
from typing import Any
from urllib.parse import urlencode

from worlds.paper_money import Pocket
from worlds.ports import free_port
from worlds.served import FRIEND, PASSPHRASE, ServedCluster

from assent._client.settings.service_config import HttpConfig, service_file
from assent._client.tokens.tokens import TokenOrder, create_token, revoke_token
from assent.events import Event
from assent.http.server import serving_http
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.seed import Keys
from cluster.protocol.records.client.tokens import Scope


@dataclass
class Answer:
    status: int
    headers: Mapping[str, str]
    body: bytes

    @classmethod
    def of(cls, response: HTTPResponse) -> Answer:
        return cls(response.status, response.headers, response.read())

    def __getitem__(self, name: str) -> Any:
        return json.loads(self.body)[name]

    @property
    def error(self) -> tuple[int, str]:
        """The status and the code of a reply that must be a JSON error."""
        assert self.headers["content-type"] == "application/json", self
        assert json.loads(self.body).keys() == {"code", "message"}, self
        return self.status, self["code"]


@dataclass
class ApiClient:
    """Makes each request on a new connection, so threads can share it. A path without `/` in front is the wallet's."""

    port: int
    token: str = ""
    wallet: str = ""

    def path(self, path: str) -> str:
        return path if path.startswith("/") else f"/v1/wallets/{self.wallet}/{path}"

    def request(self, method: str, path: str, body: Any = None, **headers: str) -> Answer:
        """Send a dictionary as JSON, and any other body as it is."""
        authorization = {"authorization": f"Bearer {self.token}"} if self.token else {}
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=90)) as connection:
            sent = json.dumps(body) if isinstance(body, dict) else body
            connection.request(method, self.path(path), sent, authorization | headers)
            return Answer.of(connection.getresponse())

    def get(self, path: str, **query: object) -> Answer:
        return self.request("GET", f"{path}?{urlencode(query)}" if query else path)

    def post(self, path: str, body: Any = None) -> Answer:
        return self.request("POST", path, body)

    def pay(self, key: str, sats: int = 10_000, to: str = FRIEND, **more: object) -> Answer:
        outputs = [{"address": to, "sats": sats}]
        return self.post("payments", {"key": key, "outputs": outputs, "fee_rate": 2, **more})

    def payment(self, payment_id: str) -> dict[str, Any]:
        return self.get(f"payments/{payment_id}")["payment"]


def new_token(datadir: DataDir, keys: Keys, *scopes: str, **terms: Any) -> str:
    """Return a new token with these scopes, or with all. `terms` are further fields of its `TokenOrder`."""
    order = TokenOrder(f"test-{os.urandom(4).hex()}", [Scope(scope) for scope in scopes or Scope], **terms)
    with opened(datadir, "client") as party:
        return create_token(party, keys, order).text


def start_api(cluster: ServedCluster, wallet: str = "", settings: str = "") -> ApiClient:
    """Restart the cluster's service with the API and further lines of service.yaml. The client has all scopes."""
    port, datadir = free_port(), cluster.client
    service_file(datadir).touch(0o600)
    service_file(datadir).write_text(f"http: {{listen: {port}, requests_per_second: 100000}}\n{settings}")
    token = new_token(datadir, unseal_seed(datadir, PASSPHRASE.encode()).keys("regtest"))
    cluster.stop_service()
    cluster.start_service()
    return ApiClient(port, token, wallet)


@dataclass
class PaperApi:
    """The server of a pocket's client. No worker runs, unless the pocket is a `ServedPocket` that serves."""

    pocket: Pocket
    logged: list[Event] = field(default_factory=list)
    port: int = 0
    _tokens: list[str] = field(default_factory=list)

    @property
    def datadir(self) -> DataDir:
        return DataDir(self.pocket.home.datadir.root.parent / "client", "regtest")

    @property
    def keys(self) -> Keys:
        return self.pocket.home.world.keys["client"]

    @contextmanager
    def running(self, **config: Any) -> Iterator[PaperApi]:
        """Serve on a free port. Then revoke the tokens, so that their payments do not burden a later test."""
        settings = HttpConfig(**{"port": 0, "requests_per_second": 100_000, **config})
        try:
            with serving_http(self.logged.append, self.datadir, self.keys, settings) as self.port:
                yield self
        finally:
            while self._tokens:
                revoke_token(self.datadir, self._tokens.pop())

    def client(self, *scopes: str, **terms: Any) -> ApiClient:
        """Return a client with a new token."""
        self._tokens.append(new_token(self.datadir, self.keys, *scopes, **terms))
        return ApiClient(self.port, self._tokens[-1], self.pocket.wallet.charter.name)

    def log_head(self) -> object:
        with opened(self.datadir, "client") as party:
            return party.store.head
