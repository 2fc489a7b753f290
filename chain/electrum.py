"""The chain from an Electrum server, which learns every address that it is asked about.

It can hide a payment, and invent none: each transaction is proven to be in a block whose header has its work.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterable, Iterator, Sequence
from hashlib import sha256
from itertools import groupby
from pathlib import Path
from typing import Any

from btclib.tx import Tx

from chain.headed import Server, twice
from chain.line import believed
from chain.source import ChainFault, NotTaken, Seen, Tip
from chain.wire import TextLine
from taproot import Network

_AT_ONCE = 500
_TXS_AT_ONCE = 50
_WAIT_S = 60.0
_NUDGE = "blockchain.block.headers", (0, 10)
_NUDGED = 6
"""ElectrumX 2 holds small answers back for up to a second, until it has a kilobyte to send: ask for that, so often."""

_SATS_KVB = 100_000
"""One bitcoin a kvB in sat/vB."""

Call = tuple[str, Sequence[object]]
_Place = tuple[int, str]
"""A height, and the id of a transaction there as it is shown."""


class Electrum(Server):
    """See `chain.source.Source`."""

    def __init__(self, file: Path, network: Network, line: TextLine) -> None:
        """`line` leads to the server; ChainFault where it is none, or follows another chain."""
        self._line, self._known = line, dict[bytes, Sequence[_Place]]()
        self._asked = self._size = 0
        super().__init__(file, network, line.where)
        # Without a greeting ElectrumX 2 answers nothing.
        self._ask([("server.version", ["assent", ["1.4", "1.6"]])])

    def _ask(self, calls: Sequence[Call]) -> list[Any]:
        """All at once, as one answer alone may be held back; errors stand among the answers."""
        self._asked += self._size
        self._size = len(calls) + 1
        self._say(enumerate(calls))
        said, end, nudges = dict[int, Any](), time.monotonic() + _WAIT_S, 0
        while len(said) < len(calls):
            if nudges < _NUDGED and self._line.is_quiet(0.02 * 2**nudges):
                nudges += 1
                self._say([(len(calls), _NUDGE)])
                continue
            with believed(self.where):
                one = json.loads(self._line.hear(end))
                # News, which we subscribed to by asking for the tip, and answers to nudges are nobody's.
                at = -1 if "method" in one else int(one["id"]) - self._asked
                if 0 <= at < len(calls):
                    error = one.get("error")
                    said[at] = one.get("result") if error is None else _Refused(error)
        return [said[at] for at in range(len(calls))]

    def _say(self, calls: Iterable[tuple[int, Call]]) -> None:
        lines = (
            json.dumps({"jsonrpc": "2.0", "id": self._asked + at, "method": method, "params": list(params)})
            for at, (method, params) in calls
        )
        self._line.say("".join(f"{line}\n" for line in lines).encode())

    def _answers(self, calls: Sequence[Call]) -> list[Any]:
        """As `_ask`; ChainFault for an error among them."""
        said = self._ask(calls)
        for one in said:
            if isinstance(one, _Refused):
                raise ChainFault(f"{self.where}: {one}")
        return said

    # Headers.

    def follow(self) -> Tip:
        """Ask for the newest block, and the headers up to it; what is known of addresses is asked anew."""
        self._known.clear()
        return self._catch_up(self._height, self._headers)

    def _height(self) -> int:
        with believed(self.where):
            return int(self._answers([("blockchain.headers.subscribe", [])])[0]["height"])

    def _headers(self, first: int, count: int) -> Sequence[bytes]:
        with believed(self.where):
            said = self._answers([("blockchain.block.headers", [first, count])])[0]
            raw = bytes.fromhex("".join(said["headers"]) if "headers" in said else said["hex"])
            if not raw or len(raw) % 80:
                raise ValueError("not the headers asked for")
            return [raw[at : at + 80] for at in range(0, len(raw), 80)]

    # Blocks.

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """The transactions of these scripts in the blocks of these heights."""
        self._learn([one for one in scripts if one not in self._known])
        found = {place for one in scripts for place in self._known[one] if first <= place[0] <= last}
        for height, seen in groupby(self._proven(sorted(found)), key=lambda one: one[0]):
            yield height, [one for _, _, one in sorted(seen, key=lambda one: one[1])]

    def _learn(self, scripts: Sequence[bytes]) -> None:
        for at in range(0, len(scripts), _AT_ONCE):
            part = scripts[at : at + _AT_ONCE]
            hashes = [sha256(one).digest()[::-1].hex() for one in part]
            said = self._answers([("blockchain.scripthash.get_history", [one]) for one in hashes])
            with believed(self.where):
                for script, history in zip(part, said, strict=True):
                    self._known[script] = [(int(one["height"]), str(one["tx_hash"])) for one in history]

    def _proven(self, places: Sequence[_Place]) -> Iterator[tuple[int, int, Seen]]:
        """These transactions, each with its height and its place in the block."""
        for at in range(0, len(places), _TXS_AT_ONCE):
            part = places[at : at + _TXS_AT_ONCE]
            said = self._answers(
                [("blockchain.transaction.get", [txid]) for _, txid in part]
                + [("blockchain.transaction.get_merkle", [txid, height]) for height, txid in part]
            )
            with believed(self.where):
                for (height, txid), raw, proof in zip(
                    part, said[: len(part)], said[len(part) :], strict=True
                ):
                    yield height, int(proof["pos"]), self._checked(txid, height, raw, proof)

    def _checked(self, txid: str, height: int, raw: str, proof: dict[str, Any]) -> Seen:
        tx = Tx.parse(bytes.fromhex(raw))
        made, place = tx.id[::-1], int(proof["pos"])
        # What has 64 bytes may be two hashes of the tree, and no transaction.
        if tx.id.hex() != txid or len(tx.serialize(include_witness=False)) == 64 or place < 0:
            raise ValueError("not the transaction asked for")
        for other in proof["merkle"]:
            beside = bytes.fromhex(other)[::-1]
            made = twice(beside + made if place & 1 else made + beside)
            place >>= 1
        if place or made != self._heads.merkle_root_at(height):
            raise ValueError(f"{txid} is not in block {height}")
        return Seen.of(tx)

    # Sending.

    def send(self, raw: bytes) -> None:
        """Have it pass a transaction on; who has it already has taken it."""
        shown = Seen.read(raw).txid[::-1].hex()
        said, known = self._ask(
            [("blockchain.transaction.broadcast", [raw.hex()]), ("blockchain.transaction.get", [shown])]
        )
        if isinstance(said, _Refused) and isinstance(known, _Refused):
            raise NotTaken(f"the network refuses the transaction: {said}")

    def rate(self) -> float:
        """What it expects a transaction to pay that is in one of the next blocks; 0 where it does not know."""
        [said] = self._answers([("blockchain.estimatefee", [6])])
        with believed(self.where):
            return max(0.0, float(said) * _SATS_KVB)

    def close(self) -> None:
        """Hang up."""
        self._line.close()
        super().close()


class _Refused:
    """An error that the server answered."""

    def __init__(self, said: object) -> None:
        text = said.get("message", "") if isinstance(said, dict) else said
        # Servers wrap the node's reason, and quote the transaction after it.
        lines = [line.strip() for line in str(text).splitlines() if line.strip()]
        self._text = next((one for one in lines if not one.endswith("network rules.")), "no reason given")

    def __str__(self) -> str:
        return "".join(one for one in self._text if one.isprintable())[:160]
