"""Gets the preimage of an accepted invoice to the members when the log does not bring it. Any coordinator does so.

A host could settle with the payer and then stop. The members must then claim the HTLCs on chain, with the preimage.
It could also show the peer's revocation to fewer members than justice needs, so that secret is passed on too.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.jobs import Action, Job, Worker
from cluster.features.channels.host.log.rounds import Answers
from cluster.features.channels.protocol.members.orders import MAX_ORDERS, Opening
from cluster.features.channels.protocol.members.payment_orders import AskPreimage, ShowPreimage
from lightning.log.commitments import point_of_secret
from lightning.log.state import InvoiceLock
from lightning.preimages import hash_of, unlock_preimage

PATIENCE_MS = 10_000
"""The pause between two looks at the log. An invoice is relayed if it lacks its preimage at both."""


class PreimageRelay:
    """One wallet's relay. It stores nothing, since members repeat their openings and report their preimages."""

    def __init__(self, parts: WalletParts) -> None:
        self._parts = parts
        self.worker = Worker(self._choose)
        self._lacking: set[InvoiceLock] = set()
        self._look_at_ms = 0

    def _choose(self) -> Action | None:
        now_ms = self._parts.context.now_ms
        if now_ms < self._look_at_ms:
            return None
        self._relay_secrets()
        self._relay_forwards()
        lacking = {each.invoice for each in self._parts.records.state.accepted if each.preimage is None}
        late, self._lacking, self._look_at_ms = lacking & self._lacking, lacking, now_ms + PATIENCE_MS
        return partial(self._relay, sorted(late, key=lambda invoice: invoice.payment_hash)) if late else None

    def _relay_secrets(self) -> None:
        parts, reports = self._parts, self._parts.members.reports()
        points = {theirs.point for channel in parts.records.state.channels for theirs in channel.theirs[:-1]}
        reported = {item for report in reports.values() for item in report.preimages} if points else ()
        for secret in sorted(item for item in reported if point_of_secret(item) in points):
            lacking = [member for member, report in reports.items() if secret not in report.preimages]
            parts.rounds.tell(lacking, ShowPreimage(secret))

    def _relay_forwards(self) -> None:
        """Pass on what the peer or one member's chain has shown, since a claim needs only t members, and the log w."""
        parts, reports = self._parts, self._parts.members.reports()
        if hashes := {it.forward.payment_hash for it in parts.records.state.forwards if not it.preimage}:
            known = {item for report in reports.values() for item in report.preimages}
            if parts.preimages.is_overdue(lambda channel_id: False):  # no peer may delay a claim
                known.update(parts.preimages.unlogged.values())
            for preimage in sorted(item for item in known if hash_of(item) in hashes):
                lacking = [member for member, report in reports.items() if preimage not in report.preimages]
                parts.rounds.tell(lacking, ShowPreimage(preimage))

    def _relay(self, invoices: Sequence[InvoiceLock]) -> Job[None]:
        parts = self._parts
        reports = parts.members.reports()
        known = {hash_of(preimage): preimage for report in reports.values() for preimage in report.preimages}
        locked = [invoice for invoice in invoices if invoice.payment_hash not in known]
        for start in range(0, len(locked), MAX_ORDERS):
            yield from self._open(locked[start : start + MAX_ORDERS], known)
        for preimage in (known[each.payment_hash] for each in invoices if each.payment_hash in known):
            lacking = [member for member, report in reports.items() if preimage not in report.preimages]
            parts.rounds.tell(lacking, ShowPreimage(preimage))

    def _open(self, invoices: Sequence[InvoiceLock], known: dict[bytes, bytes]) -> Job[None]:
        group = self._parts.group

        def is_enough(index: int, answers: Answers[Opening]) -> bool:
            openings = {member: opening.point for member, opening in answers.good.items()}
            if (preimage := unlock_preimage(group.t, group.key, invoices[index], openings)) is not None:
                known[invoices[index].payment_hash] = preimage
            return preimage is not None

        orders = [AskPreimage(invoice.payment_hash) for invoice in invoices]
        yield from self._parts.rounds.ask_each(orders, Opening, need=group.t, is_enough=is_enough)
