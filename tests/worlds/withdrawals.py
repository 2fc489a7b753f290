"""An exchange's programs: callers that repeat their requests at random, a reader of the events, and an audit."""

from __future__ import annotations

import json
import random
import threading
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any

from payments.follower import read_books
from worlds.btcd import Btcd
from worlds.http_api import Answer, ApiClient
from worlds.served import ServedCluster

from taproot import Network, script_to_address

CALLERS = 16

_BACK_OFF_S = 0.2
_PATIENCE_S = 180
"""How long nothing may happen before a run counts as stuck."""


def script_of(key: str) -> bytes:
    return b"\x00\x14" + key.encode().ljust(20)


def sats_of(key: str) -> int:
    return 1_000 + int(key.removeprefix("w")) % 1_000


def note_of(key: str) -> str:
    return f"the customer of {key}"


def generous_cluster(root: Path, kind: type[ServedCluster] = ServedCluster) -> ServedCluster:
    """Return a 2-of-3 with the ready policy `solo`, but with higher daily budgets, and so without its own tests."""
    cluster = kind.at(root, "solo")
    policy = cluster.profiles["home"].partition("\ntests:")[0].replace("sum: 1_000_000sat", "sum: 1btc")
    cluster.profiles = dict.fromkeys(cluster.nodes, policy.replace("fees: 100_000sat", "fees: 1btc"))
    return cluster


class Exchange:
    """Use it as a context manager, which runs its threads.

    `replies` has the HTTP status and the payment's id of each success, by key. `reached` has the keys for which each
    type of event was read. `setbacks` counts the requests that had to be repeated, by cause.
    """

    def __init__(self, client: ApiClient, seed: int) -> None:
        self._client, self._random = client, random.Random(seed)
        self._callers, self._others = ThreadPoolExecutor(CALLERS), ThreadPoolExecutor(2)
        self._tasks: list[Future[None]] = []
        self._changed, self._has_ended = threading.Condition(), threading.Event()
        self.replies: dict[str, list[tuple[int, str]]] = defaultdict(list)
        self.events: list[dict[str, Any]] = []
        self.reached: dict[str, set[str]] = defaultdict(set)
        self.setbacks = Counter[str]()
        self.batched: set[str] = set()

    def __enter__(self) -> Exchange:
        self.repeat(self._read_events, every_s=0)
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended.set()
        self._callers.shutdown(cancel_futures=True)
        self._others.shutdown()

    def withdraw(self, keys: Iterable[str]) -> None:
        """Hand keys to the callers. Some go to several callers at once, and some come again later."""
        draw, later = self._random.random, []
        for key in keys:
            self.batched |= {key} if draw() < 0.5 else set()
            for _ in range(self._random.choice([1, 1, 2, 3])):
                self._start(self._callers, self._call, key, draw() < 0.1)
            later += [key] if draw() < 0.3 else []
            if later and draw() < 0.25:
                self._start(self._callers, self._call, later.pop(0), False)

    def repeat(self, task: Callable[[], object], every_s: float) -> None:
        """Run a task again and again in a thread."""

        def loop() -> None:
            while not self._has_ended.wait(every_s):
                task()

        self._start(self._others, loop)

    def wait(self, what: str, condition: Callable[[], object], more_s: float = 0) -> None:
        """Wait for `condition`, as long as there is news. Raise the error of any thread."""
        with self._changed:
            while not condition():
                for task in self._tasks:
                    if task.done():
                        task.result()
                self._tasks = [task for task in self._tasks if not task.done()]
                counts = {kind: len(keys) for kind, keys in self.reached.items()}
                assert self._changed.wait(_PATIENCE_S + more_s), (
                    f"stuck before {what}: {counts}, {self.setbacks}"
                )

    def wait_for_callers(self) -> None:
        self._callers.shutdown()
        for task in filter(Future.done, self._tasks):
            task.result()

    def notify(self, *_: object) -> None:
        """Have `wait` look again."""
        with self._changed:
            self._changed.notify_all()

    def _start(self, pool: ThreadPoolExecutor, task: Callable[..., None], *arguments: object) -> None:
        self._tasks.append(pool.submit(task, *arguments))
        self._tasks[-1].add_done_callback(self.notify)

    def _call(self, key: str, hangs_up_first: bool) -> None:
        outputs = [{"address": script_to_address(script_of(key), Network.REGTEST), "sats": sats_of(key)}]
        body = {
            "key": key,
            "outputs": outputs,
            "note": note_of(key),
            "fee_rate": 2,
            "batch": key in self.batched,
        }
        if hangs_up_first:
            with suppress(OSError), closing(HTTPConnection("127.0.0.1", self._client.port)) as connection:
                headers = {"authorization": f"Bearer {self._client.token}"}
                connection.request("POST", self._client.path("payments"), json.dumps(body), headers)
        if answer := self._insist(lambda: self._client.post("payments", body)):
            with self._changed:
                self.replies[key].append((answer.status, answer["payment"]["id"]))

    def _read_events(self) -> None:
        after = {"after": self.events[-1]["cursor"]} if self.events else {}
        answer = self._insist(lambda: self._client.get("events", wait=1, limit=1_000, **after))
        for event in answer["events"] if answer else ():
            self._note(event)

    def _note(self, event: dict[str, Any]) -> None:
        assert event["type"] not in ("payment.failed", "payment.withdrawn"), event
        with self._changed:
            self.events.append(event)
            if event["payment"] and event["payment"]["key"]:
                self.reached[event["type"].removeprefix("payment.")].add(event["payment"]["key"])
            self._changed.notify_all()

    def _insist(self, request: Callable[[], Answer]) -> Answer | None:
        """Repeat a request as docs/reference/api.md says, until it succeeds or the exchange ends."""
        while not self._has_ended.is_set():
            try:
                answer = request()
            except (ConnectionError, HTTPException) as error:
                cause = type(error).__name__
            else:
                if answer.status in (200, 201):
                    return answer
                assert answer.status in (429, 503), answer
                cause = answer["code"]
            with self._changed:
                self.setbacks[cause] += 1
            self._has_ended.wait(_BACK_OFF_S)
        return None


@dataclass
class Chain:
    """What btcd's blocks say about the coins that descend from one deposit. It asks the wallet nothing."""

    coins: dict[tuple[str, int], int] = field(default_factory=dict)
    paid: dict[str, list[tuple[str, int]]] = field(default_factory=lambda: defaultdict(list))
    fees_sats: dict[str, int] = field(default_factory=dict)

    @classmethod
    def read(cls, node: Btcd, deposit: str) -> Chain:
        chain = cls()
        for height in range(1, node("getblockcount") + 1):
            block = node("getblock", node("getblockhash", height), 2)
            for tx in block.get("rawtx") or block["tx"]:
                chain._add(tx, is_deposit=tx["txid"] == deposit)
        return chain

    def _add(self, tx: dict, *, is_deposit: bool) -> None:
        outputs = [
            (bytes.fromhex(out["scriptPubKey"]["hex"]), round(out["value"] * 1e8)) for out in tx["vout"]
        ]
        spent_sats = sum(self.coins.pop((coin.get("txid"), coin.get("vout")), 0) for coin in tx["vin"])
        if spent_sats:
            self.fees_sats[tx["txid"]] = spent_sats - sum(sats for _, sats in outputs)
        for vout, (script, sats) in enumerate(outputs if spent_sats or is_deposit else ()):
            if script.startswith(b"\x51\x20"):  # only the wallet has Taproot scripts
                self.coins[tx["txid"], vout] = sats
            elif spent_sats:
                self.paid[script.hex()].append((tx["txid"], sats))

    def txid_of(self, key: str) -> str:
        return self.paid[script_of(key).hex()][0][0]


def check_chain(chain: Chain, exchange: Exchange, keys: Sequence[str]) -> None:
    amounts = {script: [sats for _, sats in outputs] for script, outputs in chain.paid.items()}
    assert amounts == {script_of(key).hex(): [sats_of(key)] for key in keys}
    payees = Counter(map(chain.txid_of, keys))
    assert {payees[chain.txid_of(key)] for key in keys if key not in exchange.batched} == {1}
    assert max(payees.values()) > 1
    for key in keys:
        statuses, ids = zip(*exchange.replies[key], strict=True)
        assert len(set(ids)) == 1 and statuses.count(201) <= 1, key


def check_export(chain: Chain, client: ApiClient, keys: Sequence[str]) -> None:
    rows = read_books(client.get("export.csv").body.decode().splitlines(keepends=True))
    paid = [row for row in rows if row["kind"] != "deposit"]
    told = [(row["key"], row["txid"].lstrip("'"), -int(row["sats"]), row["status"]) for row in paid]
    assert sorted(told) == sorted((key, chain.txid_of(key), sats_of(key), "confirmed") for key in keys)
    assert {row["key"]: row["note"] for row in paid} == {key: note_of(key) for key in keys}
    fees = [(row["txid"].lstrip("'"), int(row["fee"])) for row in paid if row["fee"]]
    assert sorted(fees) == sorted(chain.fees_sats.items())
    assert int(rows[-1]["balance"]) == sum(chain.coins.values()) == client.get("balance")["available_sats"]
