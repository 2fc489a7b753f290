"""The chain from an Electrum server, which learns every address that it is asked about.

It can hide a payment, and invent none: each transaction is proven to be in a block whose header has its work.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from btclib.tx import Tx

from chain.connection import believed
from chain.electrum_histories import SUBSCRIBE, Entry, Histories, script_hash
from chain.electrum_session import ErrorReply, Session
from chain.headed import Server, twice
from chain.source import SILENT, ChainFault, NoEvidence, NotTaken, Reporter, Seen, Step, Tip
from chain.wire import TextConnection
from taproot import Network

_TXS_AT_ONCE = 50

_SATS_KVB = 100_000
"""One bitcoin a kvB in sat/vB."""


class Electrum(Server):
    """See `chain.source.Source`."""

    def __init__(
        self, file: Path, network: Network, line: TextConnection, reporter: Reporter = SILENT
    ) -> None:
        """Greet the server at the other end of `line`; ChainFault if it is none."""
        self._session = Session(line, self._notified)
        self._histories = Histories(self._session, reporter)
        self._tip: Tip | None = None
        super().__init__(file, network, line.where, reporter)
        try:
            # Without a greeting ElectrumX 2 answers nothing.
            self._session.ask([("server.version", ["assent", ["1.4", "1.6"]])])
        except ChainFault as fault:
            self.close()
            raise ChainFault(f"{fault} (is it an Electrum server? Its TLS port needs ssl://)") from None

    def _notified(self, method: str, params: Any) -> None:
        if method == SUBSCRIBE:
            self._histories.changed(str(params[0]))

    def warnings(self) -> Sequence[str]:
        """Return none: that the server learns all addresses is the owner's choice."""
        return ()

    # Headers.

    def follow(self) -> Tip:
        """Ask for the newest block, and for the headers up to it if it is a new one."""
        known = self._heads.height
        height, header = self._newest()
        if self._tip is not None and self._tip == self._heads.tip and twice(header)[::-1] == self._tip.hash:
            return self._tip
        # Asked again only if another command stored later headers meanwhile, which would look like a server that lags.
        tip = self._catch_up(
            lambda: height if self._heads.height == known else self._newest()[0], self._headers
        )
        if tip != self._tip:
            before, self._tip = self._tip or tip, tip
            self._histories.new_block(reorganised=self._heads.hash_at(before.height) != before.hash)
        return tip

    def _newest(self) -> tuple[int, bytes]:
        [reply] = self._session.results([("blockchain.headers.subscribe", [])], nudge=self._tip is None)
        with believed(self.where):
            return int(reply["height"]), bytes.fromhex(reply.get("hex", ""))

    def _headers(self, first: int, count: int) -> Sequence[bytes]:
        with believed(self.where):
            said = self._session.results([("blockchain.block.headers", [first, count])])[0]
            raw = bytes.fromhex("".join(said["headers"]) if "headers" in said else said["hex"])
            if not raw or len(raw) % 80:
                raise ValueError("not the headers asked for")
            return [raw[at : at + 80] for at in range(0, len(raw), 80)]

    # Blocks.

    def blocks(self, scripts: Sequence[bytes], first: int, last: int) -> Iterator[tuple[int, Sequence[Seen]]]:
        """The transactions of these scripts in the blocks of these heights."""
        entries = [entry for entry in self._histories.of(scripts) if max(1, first) <= entry[0] <= last]
        for height, proven in groupby(self._proven(sorted(entries)), key=lambda item: item[0]):
            yield height, [tx for _, _, tx in sorted(proven, key=lambda item: item[1])]

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return the confirmed transactions of the scripts that are subscribed to."""
        return [entry for entry in self._histories.subscribed() if entry[0] > 0]

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Fetch the histories of these scripts again: their notification may still be on its way."""
        for script in scripts:
            self._histories.changed(script_hash(script))

    def _proven(self, entries: Sequence[Entry]) -> Iterator[tuple[int, int, Seen]]:
        """Fetch these transactions; yield each with its height and its position in the block."""
        for at in range(0, len(entries), _TXS_AT_ONCE):
            batch = [(height, txid[::-1].hex()) for height, txid in entries[at : at + _TXS_AT_ONCE]]
            replies = self._session.results(
                [("blockchain.transaction.get", [txid]) for _, txid in batch]
                + [("blockchain.transaction.get_merkle", [txid, height]) for height, txid in batch]
            )
            with believed(self.where):
                for (height, txid), raw, proof in zip(
                    batch, replies[: len(batch)], replies[len(batch) :], strict=True
                ):
                    yield height, int(proof["pos"]), self._checked(txid, height, raw, proof)
            self._reporter.progress(Step.BLOCKS, batch[-1][0], self._heads.height)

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
        """Broadcast a transaction; one that the server has already counts as accepted."""
        txid = Seen.read(raw).txid[::-1].hex()
        try:
            [reply] = self._session.ask([("blockchain.transaction.broadcast", [raw.hex()])])
            if reply == txid or self._has(txid):
                return
        except ChainFault as fault:  # the request may have arrived, and only its reply been lost
            raise NoEvidence(str(fault)) from None
        if isinstance(reply, ErrorReply) and not reply.is_overload:
            raise NotTaken(f"the network refuses the transaction: {reply}")
        raise NoEvidence(f"{self.where} answers: {str(reply)[:160]}")

    def _has(self, txid: str) -> bool:
        [reply] = self._session.ask([("blockchain.transaction.get", [txid])])
        with believed(self.where):
            return not isinstance(reply, ErrorReply) and Tx.parse(bytes.fromhex(reply)).id.hex() == txid

    def rate(self) -> float:
        """Return the server's estimate for the next six blocks (sat/vB); 0 where it has none."""
        [reply] = self._session.results([("blockchain.estimatefee", [6])])
        with believed(self.where):
            return max(0.0, float(reply) * _SATS_KVB)

    def least_rate_kvb(self) -> int:
        """Return 0: a server gives its reason when it rejects a transaction, so nothing is lost in silence."""
        return 0

    def close(self) -> None:
        """Close the connection and the file."""
        self._session.close()
        super().close()
