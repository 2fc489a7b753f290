"""Decides on the peers' irrevocable HTLCs: accepts those that pay an invoice, holds parts for a while, fails the rest.

A decision is final only in the log, so one that a restart loses is made again.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from typing import NamedTuple

from cluster.features.channels.host.hosted import WalletParts
from cluster.features.channels.host.invoices import Invoices
from cluster.features.channels.host.next_entry import NextEntry
from cluster.features.channels.host.troubles import Trouble
from lightning.log import capacity, queries
from lightning.log.receiving import blocks_needed, channels_at_stake
from lightning.log.state import InvoiceLock, State
from lightning.log.steps import Accept
from lightning.log.tags import Tag
from lightning.onion.codes import Code
from lightning.onion.failures import seal_failure, unknown_payment
from lightning.onion.receiving import Arrived, peel_add
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS
from lightning.wire import messages as wire

PARTS_WAIT_MS = 60_000
"""How long the parts of a payment are held before they are failed (BOLT 4)."""

MARGIN_BLOCKS = 12
"""What an HTLC must have left beyond the members' limit. If they refused its preimage, the channel would close."""

_LACK_OF_ROOM = Tag.DUST, Tag.HTLC_COUNT

_Key = tuple[bytes, int]
"""A channel's id and an HTLC's id."""


class Failure(NamedTuple):
    """How an HTLC is failed: with an encrypted `reason`, or else as malformed with `code`."""

    reason: bytes = b""
    code: int = 0


class _Part(NamedTuple):
    key: _Key
    htlc: Htlc
    arrived: Arrived
    since_ms: int


class Receiver:
    """The decisions on the HTLCs that are neither accepted nor failed in the log."""

    def __init__(self, wallet: WalletParts, invoices: Invoices) -> None:
        self._wallet, self._invoices = wallet, invoices
        self._open: dict[_Key, _Part | Failure] = {}

    def failures(self, channel_id: bytes) -> dict[int, Failure]:
        """Return, by HTLC id, what the last `decide` wants a channel's next `sign` to fail."""
        found = self._open.items()
        return {key[1]: each for key, each in found if key[0] == channel_id and isinstance(each, Failure)}

    def decide(self, entry: NextEntry) -> None:
        """Add an `accept` to the entry for each invoice that is paid in full, and choose the HTLCs to fail."""
        self._open = {
            (channel.id, htlc.id): self._open.get((channel.id, htlc.id)) or self._read(channel.id, htlc)
            for channel in entry.state.channels
            if channel.id in self._wallet.channels and self._wallet.channels[channel.id].needs_peer
            for htlc in queries.unused_incoming(entry.state, channel)
        }
        if not self._open:
            return
        tip, paying = self._fresh_tip(), {}
        at_stake, covered = channels_at_stake(entry.state.accepted), self._wallet.members.channels_covered()
        for parts in self._payments():
            if (accept := self._judge(entry.state, parts, tip)) is None:
                continue
            more = {part.key[0] for part in parts if not capacity.is_small(part.htlc.msat)}
            if more and len(at_stake | more) > (covered or 0):
                self._hold(parts)  # members would refuse its preimage, and its channel would have to close
            else:
                paying[accept] = parts
                at_stake |= more
        for accept, refusal in entry.add_each(list(paying)):
            # Room comes back as soon as the HTLCs that are accepted now are settled.
            if refusal.tag == Trouble.ENTRY_FULL or (refusal.tag in _LACK_OF_ROOM and entry.state.accepted):
                self._hold(paying[accept])
            else:
                self._reject(paying[accept], tip)

    def _read(self, channel_id: bytes, htlc: Htlc) -> _Part | Failure:
        context, add = self._wallet.context, self._wallet.onions.add_of(channel_id, htlc)
        if add is None or context.key is None:
            return Failure(code=queries.INVALID_ONION_KEY)
        match peel_add(context.key, add):
            case Arrived() as arrived:
                return _Part((channel_id, htlc.id), htlc, arrived, context.now_ms)
            case wire.UpdateFailHtlc(reason=reason):
                return Failure(reason)
            case malformed:
                return Failure(code=malformed.code)

    def _payments(self) -> list[list[_Part]]:
        """Group the parts. A stranger's HTLC with an invoice's hash lacks its secret, and so spoils no payment."""
        payments: dict[tuple[bytes, bytes, int], list[_Part]] = {}
        for part in self._open.values():
            if isinstance(part, _Part):
                same = part.htlc.payment_hash, part.arrived.payment_secret, part.arrived.total_msat
                payments.setdefault(same, []).append(part)
        return list(payments.values())

    def _fresh_tip(self) -> int:
        """Return the height of the chain, or 0 if too few members see it to open a preimage."""
        members = self._wallet.members
        seeing = sum(report.tip > 0 for report in members.reports().values())
        return members.tip() if seeing >= self._wallet.group.t else 0

    def _judge(self, state: State, parts: Sequence[_Part], tip: int) -> Accept | None:
        wallet, lock = self._wallet, self._payable(state, parts[0])
        least_expiry = tip + blocks_needed(wallet.group) + MARGIN_BLOCKS
        channels = [wallet.channels[channel_id] for channel_id in {part.key[0] for part in parts}]
        is_whole = sum(part.arrived.msat for part in parts) >= parts[0].arrived.total_msat
        is_unsafe = any(part.htlc.expiry < least_expiry for part in parts) or any(
            each.is_ending for each in channels
        )
        if lock is None or is_unsafe or len(parts) > MAX_HTLCS:
            self._reject(parts, tip)
        # An accepted HTLC whose peer stays away would force a close, so its peer must be there.
        elif is_whole and tip and all(hosted.is_talking for hosted in channels):
            return Accept(lock, tuple(part.key for part in parts))
        else:
            self._hold(parts)
        return None

    def _payable(self, state: State, part: _Part) -> InvoiceLock | None:
        """Return the lock of the invoice that a part pays, unless that is unknown, not open or for another sum."""
        issued, arrived = self._invoices.find(part.htlc.payment_hash), part.arrived
        if (
            issued is None
            or issued.preimage
            or issued.is_cancelled
            or state.accepted_for(part.htlc.payment_hash)
        ):
            return None
        asked = issued.asked
        is_expired = self._wallet.context.turn.now.wall_ms > 1_000 * (asked.made_s + asked.life_s)
        is_right = asked.lock.msat <= arrived.total_msat <= 2 * asked.lock.msat
        has_secret = hmac.compare_digest(arrived.payment_secret, issued.secret)
        return asked.lock if has_secret and is_right and not is_expired else None

    # After any other code than these two, lnd avoids the payee for all payments.

    def _reject(self, parts: Sequence[_Part], tip: int) -> None:
        for part in parts:
            self._open[part.key] = Failure(unknown_payment(part.arrived.shared_secret, part.htlc.msat, tip))

    def _hold(self, parts: Sequence[_Part]) -> None:
        """Leave parts undecided, unless they have waited too long."""
        if self._wallet.context.now_ms - min(part.since_ms for part in parts) >= PARTS_WAIT_MS:
            for part in parts:
                self._open[part.key] = Failure(seal_failure(part.arrived.shared_secret, Code.MPP_TIMEOUT))
