"""A chain backend that uses an Electrum server, which learns every address that is queried.

The server can hide a payment but cannot invent one: each transaction has a merkle proof to a header with valid
proof of work.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from pathlib import Path
from typing import Any

from btclib.tx import Tx

from chain.branches import proven_transaction
from chain.connection import parsing_reply
from chain.electrum_histories import SUBSCRIBE, Entry, Histories, script_hash
from chain.electrum_session import ErrorReply, Session
from chain.headed import Server, double_sha256
from chain.source import (
    SILENT,
    ChainFault,
    ChainTx,
    MerkleProof,
    NoEvidence,
    NotTaken,
    Reporter,
    Step,
    Tip,
    unsigned,
)
from chain.wire import TextConnection
from taproot import Network

_TXS_AT_ONCE = 50
_MOST_BTC = 21_000_000

_SATS_KVB = 100_000
"""The factor that converts BTC/kvB to sat/vB."""


class Electrum(Server):
    """A `chain.source.Source` backed by an Electrum server."""

    def __init__(
        self, file: Path, network: Network, connection: TextConnection, reporter: Reporter = SILENT
    ) -> None:
        """Negotiate the protocol version. Raise ChainFault if the other end is not an Electrum server."""
        self._session = Session(connection, self._notified)
        self._histories = Histories(self._session, reporter)
        self._tip: Tip | None = None
        super().__init__(file, network, connection.where, reporter)
        try:
            # ElectrumX 2 answers nothing until it has received `server.version`.
            self._session.ask([("server.version", ["assent", ["1.4", "1.6"]])])
        except ChainFault as fault:
            self.close()
            raise ChainFault(f"{fault} (is it an Electrum server? Its TLS port needs ssl://)") from None

    def _notified(self, method: str, params: Any) -> None:
        if method == SUBSCRIBE:
            self._histories.changed(str(params[0]))

    def warnings(self) -> Sequence[str]:
        """Return no warnings. The server sees the wallet's addresses, but the user accepted that by configuring it."""
        return ()

    # Headers.

    def follow(self) -> Tip:
        """Sync headers up to the server's best block and return the tip."""
        known = self._header_store.height
        height, header = self._newest()
        if (
            self._tip is not None
            and self._tip == self._header_store.tip
            and double_sha256(header)[::-1] == self._tip.hash
        ):
            return self._tip
        # Query the tip again if another process stored newer headers meanwhile, or the server would seem to
        # lag.
        tip = self._catch_up(
            lambda: height if self._header_store.height == known else self._newest()[0], self._headers
        )
        if tip != self._tip:
            before, self._tip = self._tip or tip, tip
            self._histories.new_block(reorganised=self._header_store.hash_at(before.height) != before.hash)
        return tip

    def _newest(self) -> tuple[int, bytes]:
        [reply] = self._session.results([("blockchain.headers.subscribe", [])], nudge=self._tip is None)
        with parsing_reply(self.where):
            return int(reply["height"]), bytes.fromhex(reply.get("hex", ""))

    def _headers(self, first: int, count: int) -> Sequence[bytes]:
        with parsing_reply(self.where):
            reply = self._session.results([("blockchain.block.headers", [first, count])])[0]
            raw = bytes.fromhex("".join(reply["headers"]) if "headers" in reply else reply["hex"])
            if not raw or len(raw) % 80:
                raise ValueError("received other headers than were requested")
            return [raw[at : at + 80] for at in range(0, len(raw), 80)]

    # Blocks.

    def blocks(
        self, scripts: Sequence[bytes], first: int, last: int
    ) -> Iterator[tuple[int, Sequence[ChainTx]]]:
        """Yield (height, transactions) for each block in the range that involves `scripts`, checking merkle proofs."""
        entries = [entry for entry in self._histories.of(scripts) if max(1, first) <= entry[0] <= last]
        for height, proven in groupby(self._proven(sorted(entries)), key=lambda item: item[0]):
            yield height, [tx for _, _, tx in sorted(proven, key=lambda item: item[1])]

    def indexed(self) -> Iterable[tuple[int, bytes]]:
        """Return (height, txid) of each confirmed transaction that the server lists for the subscribed scripts."""
        return [entry for entry in self._histories.subscribed() if entry[0] > 0]

    def recheck(self, scripts: Iterable[bytes]) -> None:
        """Make the next query refetch the transaction history of `scripts`, in case the cached copy is outdated."""
        for script in scripts:
            self._histories.changed(script_hash(script))

    def review(self, likely: Iterable[bytes]) -> float:
        """Refetch a few histories, so that `indexed` lists what was never announced. Return the pause in seconds."""
        return self._histories.review(likely)

    def merkle_proof(self, height: int, txid: bytes) -> MerkleProof | None:
        """Return the proof of a transaction in the block at `height`."""
        name = txid[::-1].hex()
        raw, proof = self._session.results(
            [("blockchain.transaction.get", [name]), ("blockchain.transaction.get_merkle", [name, height])]
        )
        with parsing_reply(self.where):
            tx = self._verify_merkle_proof(name, height, raw, proof)
            return unsigned(tx.raw), int(proof["pos"]), _branch_of(proof)

    def _proven(self, entries: Sequence[Entry]) -> Iterator[tuple[int, int, ChainTx]]:
        """Fetch each transaction and verify its merkle proof. Yield (height, position in the block, transaction)."""
        for at in range(0, len(entries), _TXS_AT_ONCE):
            batch = [(height, txid[::-1].hex()) for height, txid in entries[at : at + _TXS_AT_ONCE]]
            replies = self._session.results(
                [("blockchain.transaction.get", [txid]) for _, txid in batch]
                + [("blockchain.transaction.get_merkle", [txid, height]) for height, txid in batch]
            )
            with parsing_reply(self.where):
                for (height, txid), raw, proof in zip(
                    batch, replies[: len(batch)], replies[len(batch) :], strict=True
                ):
                    yield height, int(proof["pos"]), self._verify_merkle_proof(txid, height, raw, proof)
            self._reporter.progress(Step.BLOCKS, batch[-1][0], self._header_store.height)

    def _verify_merkle_proof(self, txid: str, height: int, raw: str, proof: dict[str, Any]) -> ChainTx:
        tx = Tx.parse(bytes.fromhex(raw))
        if tx.id.hex() != txid:
            raise ValueError("received another transaction than was requested")
        stripped, root = tx.serialize(include_witness=False), self._header_store.merkle_root_at(height)
        try:
            proven_transaction(stripped, int(proof["pos"]), _branch_of(proof), root)
        except ValueError as error:
            raise ValueError(f"{txid} is not in block {height}: {error}") from None
        return ChainTx.of(tx)

    # Sending.

    def send(self, raw: bytes) -> None:
        """Broadcast a transaction. A transaction that the server already has counts as accepted."""
        txid = ChainTx.read(raw).txid[::-1].hex()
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
        with parsing_reply(self.where):
            return not isinstance(reply, ErrorReply) and Tx.parse(bytes.fromhex(reply)).id.hex() == txid

    def rate(self) -> float:
        """Return the server's fee rate estimate (sat/vB) for confirmation within six blocks, or 0 if it has none."""
        [reply] = self._session.results([("blockchain.estimatefee", [6])])
        with parsing_reply(self.where):
            if float(reply) > _MOST_BTC:
                raise ValueError("its fee estimate is impossible")
            return max(0.0, float(reply) * _SATS_KVB)

    def least_rate_kvb(self) -> int:
        """Return 0, meaning that the server's minimum fee rate is unknown.

        If a transaction pays too little, an Electrum server says so when it rejects the broadcast.
        """
        return 0

    def close(self) -> None:
        """Close the connection to the server and the local block header database."""
        self._session.close()
        super().close()


def _branch_of(proof: dict[str, Any]) -> tuple[bytes, ...]:
    return tuple(bytes.fromhex(node)[::-1] for node in proof["merkle"])
