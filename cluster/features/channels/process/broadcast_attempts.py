"""Tells a chain backend that refuses a channel's transactions from one that cannot be reached."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from chain.source import ChainFault, NoEvidence, NotTaken
from cluster.features.channels.protocol.reports import MAX_REFUSAL_CHARS, MAX_RIVALS, Relay
from cluster.features.channels.signer.chain.chain_work import Broadcasts
from cluster.protocol.messages.types import Concern
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Tx
from lightning.values import MAX_CHANNELS

FIRST_RETRY_S, RETRY_S = 5.0, 30.0
"""The pause before a transaction that no backend took is offered again without a new block."""

SURE_AFTER = 4
"""After this many attempts, silence counts as a refusal. Over P2P, Bitcoin Core gives no other sign of one."""


@dataclass(frozen=True, slots=True)
class Attempt:
    """The last broadcast of a channel's transactions, of which `closes` spend the funding coin.

    `faults` has by txid why any were not taken, and `number` counts the attempts since all were.
    """

    tip: bytes
    txids: tuple[bytes, ...]
    at_s: float
    closes: Sequence[Tx]
    faults: Mapping[bytes, ChainFault]
    number: int

    def is_due_again(self, now_s: float) -> bool:
        """Return True if something was not taken, and the pause is over."""
        pause_s = FIRST_RETRY_S if self.number < SURE_AFTER else RETRY_S
        return bool(self.faults) and now_s - self.at_s >= pause_s

    @property
    def outage(self) -> str:
        """Why no backend could be reached, or ""."""
        return next((str(it) for it in self.faults.values() if not isinstance(it, NotTaken | NoEvidence)), "")

    @property
    def failure(self) -> str:
        """Why a commitment or a claim was not taken, or "". A mutual close has no deadline, so it risks nothing."""
        is_taken = any(tx.txid() not in self.faults for tx in self._rivals())
        spare = {tx.txid() for tx in self.closes if is_taken or not is_marked(tx)}
        failed = (txid for txid in self.faults if txid not in spare)
        return next(
            (f"transaction {txid[::-1].hex()} is not relayed ({self.faults[txid]})" for txid in failed), ""
        )

    def relay(self, channel_id: bytes) -> Relay | None:
        """Return what became of the close, or None if there is none or that is not yet known."""
        if not (rivals := self._rivals()):
            return None
        txids = tuple(tx.txid() for tx in rivals)
        fees = [tx.fee_sats() for tx in rivals if tx.txid() not in self.faults]
        fault = self.faults.get(txids[-1])
        if self.outage or (isinstance(fault, NoEvidence) and self.number < SURE_AFTER):
            return None
        if fees:
            return Relay(channel_id, txids, max(fees))
        reason = str(fault).replace(f" {txids[-1][::-1].hex()}", "")
        return Relay(channel_id, txids, refusal=reason[:MAX_REFUSAL_CHARS] or "no reason given")

    def _rivals(self) -> Sequence[Tx]:
        """Return the commitments if there are any, since a mutual close that is never mined must not hide them."""
        return (list(filter(is_marked, self.closes)) or self.closes)[-MAX_RIVALS:]


def summarise(attempts: Mapping[bytes, Attempt]) -> Broadcasts:
    """Return what the host and the owner are told of the last attempt for each channel."""
    relays = (attempt.relay(key) for key, attempt in attempts.items())
    warnings = (
        Concern(
            f"channel {key.hex()[:16]}: {attempt.failure}",
            f"it is offered again, see `assent channel show {key.hex()[:12]}`",
        )
        for key, attempt in attempts.items()
        if attempt.number >= SURE_AFTER and attempt.failure and not attempt.outage
    )
    return Broadcasts(tuple(filter(None, relays))[:MAX_CHANNELS], tuple(warnings))
