"""The wallet service's paywall, and the callers that a reverse proxy would bring to it."""

from __future__ import annotations

import asyncio
import itertools
import os
import re
import threading
from collections import Counter
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from ipaddress import IPv4Network
from pathlib import Path
from unittest.mock import patch

from worlds.ports import free_port
from worlds.waiting import PATIENCE_S, eventually

from assent.demo.local_cluster import CLIENT, NETWORK
from bench.channel_load import CALLERS, Load

PRICE_SATS = 1_000
"""A payment of this size has an output in each commitment."""

RAISED = 100_000
"""The highest `invoices_per_second`."""

_SOURCES = IPv4Network("198.18.0.0/15")
"""These are reserved for benchmarks, and appear only in a header."""

_CHALLENGE = re.compile(r'macaroon="([^"]+)".*?invoice="([^"]+)"')
_LENGTH = re.compile(r"content-length: (\d+)", re.IGNORECASE)


@dataclass
class Answers:
    """The number of replies by status, and the macaroon of each distinct invoice in them."""

    statuses: Counter[int] = field(default_factory=Counter)
    macaroons: dict[str, str] = field(default_factory=dict)

    def add(self, head: str) -> None:
        """Count the reply with these headers."""
        self.statuses[int(head.split(maxsplit=2)[1])] += 1
        if challenge := _CHALLENGE.search(head):
            self.macaroons[challenge[2]] = challenge[1]


class Paywall:
    """One priced path. Each request has its own connection, page and source address, which costs the service most."""

    def __init__(self, load: Load) -> None:
        self.load, self._port, self._numbers = load, free_port(), itertools.count()
        self.passes: list[str] = []
        self.headers = ""
        """More lines for each request."""
        self._file = load.world.cluster.datadir(CLIENT) / NETWORK / "service.yaml"
        self._private = self._file.read_text()

    def restart(self, per_second: int | None = None, sql_tally: Path | None = None) -> None:
        """Restart the service, with this limit or the default. `sql_tally` gains a line for each SQL statement."""
        cluster = self.load.world.cluster
        cluster.run(CLIENT, "stop").need()
        self._file.write_text(
            f"{self._private}\npublic:\n  url: http://127.0.0.1:{self._port}\n  listen: {self._port}\n"
            f"  paywall: [{{path: /paid, price: {PRICE_SATS}sat, pass: 1d}}]\n"
            + (f"  invoices_per_second: {per_second}\n" if per_second else "")
        )
        counting = {
            "PYTHONPATH": str(Path(__file__).with_name("counted_sql")),
            "ASSENT_BENCH_SQL": str(sql_tally),
        }
        with patch.dict(os.environ, counting if sql_tally else {}):
            cluster.run(CLIENT, "service", "run", "--background", passphrase=True).need()

    def await_invoices(self) -> None:
        """Wait until the service has reached the host."""
        self.load.world.until("the paywall gives invoices", lambda: self.ask_once().macaroons)

    def _request(self, credential: str) -> bytes:
        number = next(self._numbers)
        return (
            f"GET /l402 HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Forwarded-Uri: /paid/{number}\r\n"
            f"X-Forwarded-For: {_SOURCES[number % _SOURCES.num_addresses]}\r\n{self.headers}"
            + (f"Authorization: L402 {credential}\r\n\r\n" if credential else "\r\n")
        ).encode()

    async def _exchange(self, credential: str) -> str:
        reader, writer = await asyncio.open_connection("127.0.0.1", self._port)
        with closing(writer):
            writer.write(self._request(credential))
            head = (await reader.readuntil(b"\r\n\r\n")).decode()
            await reader.readexactly(int(_LENGTH.findall(head)[0]))
        return head

    def ask_once(self, credential: str = "") -> Answers:
        """Make one request."""
        answers = Answers()
        answers.add(asyncio.run(asyncio.wait_for(self._exchange(credential), PATIENCE_S)))
        return answers

    def first_cookie(self, headers: str) -> str:
        """Return the name and value of the cookie that a request with these lines gets."""
        self.headers = headers
        return re.findall(r"set-cookie: ([^;]+)", asyncio.run(self._exchange("")))[0]

    def ask(self, credentials: Iterable[str], answers: Answers) -> None:
        """Make a request with each credential, which may be empty, from `CALLERS` callers without a pause."""
        left = iter(credentials)

        async def call() -> None:
            for credential in left:
                async with asyncio.timeout(PATIENCE_S):
                    answers.add(await self._exchange(credential))

        async def call_all() -> None:
            await asyncio.gather(*(call() for _ in range(CALLERS)))

        asyncio.run(call_all())

    @contextmanager
    def flooded(self) -> Iterator[None]:
        """Make unpaid requests until the block ends."""
        ended, answers = threading.Event(), Answers()
        with ThreadPoolExecutor(1) as thread:
            flood = thread.submit(self.ask, ("" for _ in iter(ended.is_set, True)), answers)
            try:
                eventually(lambda: answers.statuses.total() > CALLERS or flood.done(), lambda: "no flood")
                yield
            finally:
                ended.set()
            flood.result()

    def buy(self, answers: Answers | None = None) -> None:
        """Have lnd pay the first invoice of `answers`, or a new one, and keep the pass."""
        answers = answers or self.ask_once()
        if not answers.macaroons:
            raise RuntimeError(f"the paywall gave no invoice: {answers.statuses}")
        invoice, macaroon = next(iter(answers.macaroons.items()))
        self.passes.append(f"{macaroon}:{self.load.peer.settle(invoice)}")
