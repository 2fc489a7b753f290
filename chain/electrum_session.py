"""JSON-RPC with an Electrum server: batches of requests, their replies, and notifications."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from chain.connection import parsing_reply
from chain.source import ChainFault
from chain.wire import TextConnection

Call = tuple[str, Sequence[object]]

_WAIT_S = 60.0
_NUDGE = "blockchain.block.headers", (0, 10)
_MOST_NUDGES = 6
"""The most filler requests ("nudges") per batch. ElectrumX 2 holds replies for up to a second until it has a
kilobyte to send, so a nudge requests that much data.
"""

_OVERLOADED = (-101, -102)
"""ElectrumX's codes for "excessive resource usage" and "server busy"."""


class ErrorReply:
    """An error reply from the server."""

    def __init__(self, error: object) -> None:
        text = error.get("message", "") if isinstance(error, dict) else error
        self.is_overload = isinstance(error, dict) and error.get("code") in _OVERLOADED
        # Servers wrap the node's reason, and quote the transaction after it.
        lines = [line.strip() for line in str(text).splitlines() if line.strip()]
        self._text = next((line for line in lines if not line.endswith("network rules.")), "no reason given")

    def __str__(self) -> str:
        return self._text[:160]


class Session:
    """A JSON-RPC session with an Electrum server. Each notification calls `notified(method, params)`."""

    def __init__(self, connection: TextConnection, notified: Callable[[str, Any], None]) -> None:
        self.where, self._connection, self._notified = connection.where, connection, notified
        self._first_id = self._ids_used = 0

    def ask(self, calls: Sequence[Call], *, nudge: bool = True) -> list[Any]:
        """Send a batch of JSON-RPC calls and return their results. A failed call's result is an `ErrorReply`.

        Some servers delay small replies. With `nudge`, extra dummy requests make the server send them at once.
        Dummy requests count against the server's rate limit, so pass `nudge=False` when polling for hours.
        """
        self._first_id += self._ids_used
        self._ids_used = len(calls) + 1
        self._send(enumerate(calls))
        results, end, nudges = dict[int, Any](), time.monotonic() + _WAIT_S, 0
        while len(results) < len(calls):
            if nudge and nudges < _MOST_NUDGES and self._connection.is_quiet(0.02 * 2**nudges):
                nudges += 1
                self._send([(len(calls), _NUDGE)])
                continue
            with parsing_reply(self.where):
                message = json.loads(self._connection.receive(end))
                if "method" in message:
                    self._notified(message["method"], message["params"])
                elif 0 <= (at := int(message["id"]) - self._first_id) < len(calls):
                    error = message.get("error")
                    results[at] = message.get("result") if error is None else ErrorReply(error)
        return [results[at] for at in range(len(calls))]

    def results(self, calls: Sequence[Call], *, nudge: bool = True) -> list[Any]:
        """Send all calls at once and return their results. Raise ChainFault if any fails."""
        results = self.ask(calls, nudge=nudge)
        for result in results:
            if isinstance(result, ErrorReply):
                raise ChainFault(f"{self.where}: {result}")
        return results

    def _send(self, calls: Iterable[tuple[int, Call]]) -> None:
        lines = (
            json.dumps(
                {"jsonrpc": "2.0", "id": self._first_id + at, "method": method, "params": list(params)}
            )
            for at, (method, params) in calls
        )
        self._connection.send("".join(f"{line}\n" for line in lines).encode())

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()
