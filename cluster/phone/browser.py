"""Between the page's worker, which speaks JavaScript, and the phone: bytes and JSON each way, and nothing more."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cluster.errors import ClusterError, PeerError, UsageError
from cluster.machine.step import Now
from cluster.phone.phone import Phone
from cluster.phone.selfcheck import check_answers
from cluster.records.log import Record
from taproot import require_c_backend

if TYPE_CHECKING:
    from cluster.phone.airgap import Carrying

__all__ = ["READY", "BrowserPhone", "BrowserWorld"]

READY = Path(__file__).with_name("ready")
"""Where the build puts the ready profiles."""


def plain(value: Any) -> bytes:
    """The bytes of a JavaScript array."""
    return bytes(value.to_bytes()) if hasattr(value, "to_bytes") else bytes(value)


class BrowserWorld:
    """`cluster.phone.world.World`, as the worker gives it."""

    def __init__(self, js: Any) -> None:
        self._js = js

    async def commit(self, records: Sequence[Record], things: Mapping[str, bytes]) -> None:
        """One transaction of IndexedDB."""
        rows = [[one.kind, one.wallet_id, one.body] for one in records]
        await self._js.commit(rows, [[name, value] for name, value in things.items()])

    async def ask_table(self, where: str, message: bytes) -> bytes:
        """A WebSocket to the table."""
        try:
            return plain(await self._js.ask_table(where, message))
        except Exception:
            raise PeerError(
                f"nobody answers at {where}: does `assent start --phone` still wait there, and can this phone reach it?"
            ) from None

    async def call(self, where: str, path: str, message: bytes, *, greets: bool) -> bytes:
        """A WebSocket for one question."""
        try:
            return plain(await self._js.call(where, path, message, greets))
        except Exception:
            raise PeerError(f"the first device does not answer at {where}") from None

    def connect(self, where: str) -> None:
        """A WebSocket for letters, which the worker keeps up."""
        self._js.connect(where)

    def send(self, message: bytes) -> None:
        """Over that line."""
        self._js.send(message)

    def tell(self, event: str, facts: Mapping[str, object]) -> None:
        """An event of the worker."""
        self._js.tell(event, json.dumps(facts))

    def now(self) -> Now:
        """Both clocks of the browser."""
        return Now(time.time_ns() // 1_000_000, time.monotonic_ns() // 1_000_000)

    def random(self, size: int) -> bytes:
        """From the browser's own source."""
        return os.urandom(size)

    async def pause(self, ms: int) -> None:
        """Let the worker do something else."""
        await asyncio.sleep(ms / 1000)


class BrowserPhone:
    """The phone, with what comes from JavaScript turned into Python and back."""

    def __init__(self, js: Any, records: Iterable[Any], things: Iterable[Any]) -> None:
        """Check known answers first: a browser may compute wrongly just after its start."""
        require_c_backend()
        check_answers()
        ready = {path.stem: path.read_text(encoding="utf-8") for path in sorted(READY.glob("*.yaml"))}
        rows = [Record(str(kind), plain(wallet), plain(body)) for kind, wallet, body in records]
        self.phone = Phone(BrowserWorld(js), rows, {str(name): plain(value) for name, value in things}, ready)

    def greet(self, challenge: Any) -> bytes:
        """The answer to the door."""
        return self.phone.greet(plain(challenge))

    async def letter(self, message: Any) -> None:
        """From the door."""
        await self.phone.letter(plain(message))

    async def tick(self) -> int:
        """Time has passed."""
        return await self.phone.tick()

    async def act(self, name: str, text: str, secret: Any = None, passkey: Any = None) -> str:
        """One act of the page: JSON in and out; an `error` is one line for people."""
        given = json.loads(text)
        try:
            reply = await self._act(
                name,
                given,
                None if secret is None else plain(secret),
                b"" if passkey is None else plain(passkey),
            )
        except ClusterError as error:
            return json.dumps({"error": str(error)})
        return json.dumps({"reply": reply}, default=_hex)

    async def _act(
        self, name: str, given: dict[str, Any], secret: bytes | None, passkey: bytes
    ) -> dict[str, object]:
        phone, proof = self.phone, secret or b""
        if name == "state":
            return phone.state()
        acts: dict[str, Callable[[], Awaitable[dict[str, object]]]] = {
            "look": lambda: phone.look(given["link"]),
            "create": lambda: phone.create(proof, passkey, given["name"], given["role"]),
            "kept": lambda: phone.kept(given["link"]),
            "recover": lambda: phone.recover(given["link"], given["file"], given["words"], passkey, proof),
            "keep": phone.keep,
            "ready": phone.ready,
            "subscribe": lambda: phone.subscribe(given["subscription"]),
            "holdings": lambda: phone.paying.holdings(given["wallet"], fresh=given["fresh"]),
            "draft": lambda: phone.paying.draft(
                given["wallet"], given["to"], given["amount"], given["within"]
            ),
            "pay": lambda: phone.pay(given["spend"], proof),
            "sit": lambda: phone.sit(given.get("link", ""), proof, given.get("name", "")),
            "agree": lambda: phone.agree(given.get("typed", {}), proof),
            "differ": phone.differ,
            "live": lambda: phone.live(secret),
            "ask": lambda: phone.ask(given["request"], secret),
            "move": lambda: phone.move(given["link"], proof),
            "lock": phone.lock,
            **round_trip_acts(lambda: phone.carrying, given),
        }
        if name not in acts:
            raise UsageError(f"this release of the app does not know {name}")
        return await acts[name]()


def round_trip_acts(
    carrying: Callable[[], Carrying], given: dict[str, Any]
) -> dict[str, Callable[[], Awaitable[dict[str, object]]]]:
    """The acts of a trip to an offline device; only such an act calls `carrying`."""
    request = given.get("request", "")
    return {
        "export": lambda: carrying().export(request, given["to"]),
        "trip": lambda: carrying().round_trip(request),
        "frame": lambda: carrying().frame(request, given["form"], given["version"], given["step"]),
        "take": lambda: carrying().take(
            request, bytes.fromhex(given["data"]), is_first=given["first"], is_all=given["all"]
        ),
        "hand-in": lambda: carrying().hand_in(request),
        "forget": lambda: carrying().forget(request),
    }


def _hex(value: object) -> str:
    assert isinstance(value, bytes)
    return value.hex()
