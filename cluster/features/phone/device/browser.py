"""The bridge between the page's JavaScript worker and `Phone`. Only bytes and JSON cross it."""

from __future__ import annotations

import asyncio
import json
import os
import time
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cluster.errors import ClusterError, PeerError, UsageError
from cluster.features.phone.device.acts import ACTS, Call
from cluster.features.phone.device.phone import Phone
from cluster.features.phone.device.selfcheck import check_answers
from cluster.io.presence import paths_in
from cluster.protocol.inputs.forms import error_reply
from cluster.protocol.machine.step import Now
from cluster.protocol.records.log import Record
from taproot import require_c_backend

if TYPE_CHECKING:
    from cluster.features.phone.device.airgap import Carrying

__all__ = ["READY", "BrowserPhone", "BrowserHost"]

READY = Path(__file__).with_name("ready")
"""The directory in which the build puts the built-in policies."""


def plain(value: Any) -> bytes:
    """Convert a JavaScript array to bytes."""
    return bytes(value.to_bytes()) if hasattr(value, "to_bytes") else bytes(value)


class BrowserHost:
    """The browser's implementation of `PhoneHost`: storage and network access through the JavaScript worker."""

    def __init__(self, js: Any) -> None:
        self._js = js

    async def commit(self, records: Sequence[Record], things: Mapping[str, bytes]) -> None:
        """Write the records and values in one IndexedDB transaction."""
        rows = [[record.kind, record.wallet_id, record.body] for record in records]
        await self._js.commit(rows, [[name, value] for name, value in things.items()])

    async def ask_table(self, where: str, message: bytes) -> bytes:
        """Send a message to the pairing server over a WebSocket, and return its reply."""
        try:
            return plain(await self._js.ask_table(where, message))
        except Exception:
            raise PeerError(
                f"cannot reach the first device at {where}; check that `assent start --phone` is running there "
                "and that this phone can reach that address",
                code="first-device-unreachable",
            ) from None

    async def call(self, where: str, path: str, message: bytes, *, greets: bool) -> bytes:
        """Send one request to the gateway over a new WebSocket, and return its reply."""
        try:
            return plain(await self._js.call(where, path, message, greets))
        except Exception:
            raise PeerError(
                f"the first device does not answer at {where}", code="first-device-unreachable"
            ) from None

    def connect(self, where: str) -> None:
        """Have the worker open a WebSocket for protocol messages and keep it open."""
        self._js.connect(where)

    def send(self, message: bytes) -> None:
        """Send a message over the WebSocket that `connect` opened."""
        self._js.send(message)

    def connect_other(self, where: str) -> None:
        """Have the worker keep a second WebSocket for protocol messages open, or close it."""
        self._js.connect_other(where)

    def send_other(self, message: bytes) -> None:
        """Send a message over the WebSocket that `connect_other` opened."""
        self._js.send_other(message)

    def tell(self, event: str, facts: Mapping[str, object]) -> None:
        """Post an event to the page."""
        self._js.tell(event, json.dumps(facts))

    def now(self) -> Now:
        """Return the browser's wall-clock and monotonic time."""
        return Now(time.time_ns() // 1_000_000, time.monotonic_ns() // 1_000_000)

    def random(self, size: int) -> bytes:
        """Return bytes from the browser's secure random number generator."""
        return os.urandom(size)

    async def pause(self, ms: int) -> None:
        """Sleep for `ms` milliseconds, letting the worker handle other events."""
        await asyncio.sleep(ms / 1000)


class BrowserPhone:
    """A wrapper around `Phone` that converts arguments from JavaScript and results to JSON."""

    def __init__(self, js: Any, records: Iterable[Any], things: Iterable[Any]) -> None:
        """Load the phone from storage, after a self-test that the browser computes cryptography correctly."""
        require_c_backend()
        check_answers()
        ready = {path.stem: path.read_text(encoding="utf-8") for path in paths_in(READY, "*.yaml")}
        rows = [Record(str(kind), plain(wallet), plain(body)) for kind, wallet, body in records]
        self.phone = Phone(BrowserHost(js), rows, {str(name): plain(value) for name, value in things}, ready)

    def greet(self, challenge: Any, is_other: bool = False) -> bytes:
        """Sign the random challenge with which the coordinator's WebSocket gateway authenticates this phone."""
        return self.phone.greet(plain(challenge), is_other=is_other)

    async def receive(self, message: Any, is_other: bool = False) -> None:
        """Process a message from the gateway."""
        await self.phone.receive(plain(message), is_other=is_other)

    async def tick(self) -> int:
        """Run the timers that are due, and return the milliseconds until the next call."""
        return await self.phone.tick()

    async def keep_if_due(self) -> None:
        """Upload the phone's encrypted backup if it may have changed."""
        await self.phone.keep_if_due()

    def connected(self) -> None:
        """Make an upload due, since the gateway can be reached again."""
        self.phone.uploads.hurry()

    async def act(self, name: str, text: str, secret: Any = None, passkey: Any = None) -> str:
        """Run the page's action `name` with the JSON arguments `text`. Return JSON with a `reply` or an `error`."""
        call = Call(
            json.loads(text),
            None if secret is None else plain(secret),
            b"" if passkey is None else plain(passkey),
        )
        try:
            reply = await self._act(name, call)
        except ClusterError as error:
            return json.dumps(error_reply(error))
        return json.dumps({"reply": reply}, default=_hex)

    async def _act(self, name: str, call: Call) -> dict[str, object]:
        if name in ACTS:
            return await ACTS[name](self.phone, call)
        if act := round_trip_acts(lambda: self.phone.carrying, call).get(name):
            return await act()
        raise UsageError(f"this version of the app does not support the action {name}; update the app")


def round_trip_acts(
    carrying: Callable[[], Carrying], arguments: dict[str, Any]
) -> dict[str, Callable[[], Awaitable[dict[str, object]]]]:
    """Return the page's actions for relaying requests to an air-gapped signer, by action name."""
    request = arguments.get("request", "")
    return {
        "export": lambda: carrying().export(request, arguments["to"]),
        "trip": lambda: carrying().round_trip(request),
        "frame": lambda: carrying().frame(
            request, arguments["form"], arguments["version"], arguments["step"]
        ),
        "take": lambda: carrying().take(
            request, bytes.fromhex(arguments["data"]), is_first=arguments["first"], is_all=arguments["all"]
        ),
        "hand-in": lambda: carrying().hand_in(request),
        "forget": lambda: carrying().forget(request),
    }


def _hex(value: object) -> str:
    assert isinstance(value, bytes)
    return value.hex()
