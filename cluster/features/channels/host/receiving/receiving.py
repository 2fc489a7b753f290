"""Decides on the peers' irrevocable HTLCs: accepts those that pay an invoice, holds parts for a while, fails the rest.

Those for another node are left to the forwarder.
A decision is final only in the log, so one that a restart loses is made again.
"""

from __future__ import annotations

import hmac
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.log.next_entry import NextEntry
from cluster.features.channels.host.receiving.invoices import Invoices, Issued
from cluster.features.channels.host.receiving.means import Means
from cluster.features.channels.host.receiving.unstored import Unstored
from cluster.features.channels.host.troubles import Trouble, bounded
from cluster.features.channels.host.updating.updates import htlc_of
from cluster.features.channels.protocol.clients.ability import Stop, receiving_stop
from cluster.protocol.machine.step import Notice
from lightning.log import capacity, fee_rates, queries
from lightning.log.receiving import blocks_needed
from lightning.log.state import Add, InvoiceLock, State
from lightning.log.steps import Accept
from lightning.log.tags import Tag
from lightning.log.validator import known_channel
from lightning.onion.codes import Code
from lightning.onion.failures import seal_failure, unknown_payment
from lightning.onion.receiving import Arrived, Onward, peel_add
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS
from lightning.wire import messages as wire

PARTS_WAIT_MS = 60_000
"""How long the parts of a payment are held before they are failed (BOLT 4)."""

MARGIN_BLOCKS = 12
"""What an HTLC must have left beyond the members' limit. If they refused its preimage, the channel would close."""

TELL_EVERY_MS = 600_000
"""How often the owner is told of failed payments of one kind, since any payer can cause some."""

_LACK_OF_ROOM = Tag.DUST, Tag.HTLC_COUNT

_Key = tuple[bytes, int]
"""A channel's id and an HTLC's id."""

_Payment = tuple[bytes, bytes, int, bytes]
"""The hash, secret, total and metadata that the parts of one payment share."""


class Failure(NamedTuple):
    """How an HTLC is failed: with an encrypted `reason`, or else as malformed with `code`."""

    reason: bytes = b""
    code: int = 0


LOST_ONION = Failure(code=queries.INVALID_ONION_KEY)


class Passing(NamedTuple):
    """An incoming HTLC whose onion asks us to forward it."""

    key: _Key
    htlc: Htlc
    onward: Onward
    since_ms: int


class _Reason(NamedTuple):
    """Why a valid payment is not accepted. There are few kinds, and `text` is for the owner."""

    kind: str
    text: str


_INCOMPLETE = _Reason("parts", "not all of its parts arrived")
_HANDOVER = _Reason("handover", "the channels are being handed over to new members")


class _Part(NamedTuple):
    key: _Key
    htlc: Htlc
    arrived: Arrived
    since_ms: int


def _payment_of(part: _Part) -> _Payment:
    return part.htlc.payment_hash, part.arrived.payment_secret, part.arrived.total_msat, part.arrived.metadata


def _payments(found: Iterable[_Part | Passing | Failure]) -> list[list[_Part]]:
    """Group the parts. A stranger's HTLC with an invoice's hash lacks its secret, and so spoils no payment."""
    payments: dict[_Payment, list[_Part]] = {}
    for part in found:
        if isinstance(part, _Part):
            payments.setdefault(_payment_of(part), []).append(part)
    return list(payments.values())


def _is_whole(parts: Sequence[_Part]) -> bool:
    return sum(part.arrived.msat for part in parts) >= parts[0].arrived.total_msat


def _deadlines(parts: Sequence[_Part]) -> set[tuple[bytes, int]]:
    """Return the channel and the expiry of each part that could force an exit."""
    return {(part.key[0], part.htlc.expiry) for part in parts if not capacity.is_small(part.htlc.msat)}


class Receiver:
    """The decisions on the HTLCs that are neither accepted nor failed in the log."""

    def __init__(self, wallet: WalletParts, invoices: Invoices, unstored: Unstored) -> None:
        self._wallet, self._invoices, self._unstored = wallet, invoices, unstored
        self._open: dict[_Key, _Part | Passing | Failure] = {}
        self._told_at_ms: dict[str, int] = {}
        self._peeled: dict[bytes, dict[Htlc, _Part | Passing | None]] = {}
        """By channel, what `_coming` last found. None stands for an HTLC that must fail."""

    def failures(self, channel_id: bytes) -> dict[int, Failure]:
        """Return, by HTLC id, what the last `decide` wants a channel's next `sign` to fail."""
        found = self._open.items()
        return {key[1]: each for key, each in found if key[0] == channel_id and isinstance(each, Failure)}

    def passing(self) -> list[Passing]:
        """Return the undecided HTLCs for other nodes that the last `decide` found, oldest first."""
        return sorted(
            (it for it in self._open.values() if isinstance(it, Passing)), key=lambda it: it.since_ms
        )

    def fail(self, passing: Passing, failure: Failure) -> None:
        """Have the channel's next `sign` fail an HTLC that is not forwarded."""
        self._open[passing.key] = failure

    def reread(self, channel_id: bytes, htlc: Htlc) -> Passing | None:
        """Return the incoming HTLC of a forward, whatever the policies say now, or None if its onion is lost."""
        found = self._read(channel_id, htlc, is_forward=True)
        return found if isinstance(found, Passing) else None

    def decide(self, entry: NextEntry) -> None:
        """Add an `accept` to the entry for each invoice that is paid in full, and choose the HTLCs to fail."""
        self._open = {
            (channel.id, htlc.id): self._open.get((channel.id, htlc.id)) or self._read(channel.id, htlc)
            for channel in self._wallet.with_updates.of(entry.state)
            if channel.id in self._wallet.channels and self._wallet.channels[channel.id].needs_peer
            for htlc in queries.unused_incoming(entry.state, channel)
        }
        if not self._open:
            return
        means, paying = Means(self._wallet, entry.state), {}
        for parts in sorted(_payments(self._open.values()), key=lambda each: each[0].since_ms):
            if (accept := self._judge(entry, parts, means)) is not None:
                paying[accept] = parts
        for accept, refusal in entry.add_each(list(paying)):
            reason = _Reason(refusal.tag, refusal.reason)
            # Room comes back as soon as the HTLCs that are accepted now are settled.
            if refusal.tag == Trouble.ENTRY_FULL or (refusal.tag in _LACK_OF_ROOM and entry.state.accepted):
                self._hold(paying.pop(accept), reason)
            else:
                self._decline(paying.pop(accept), reason)
        self._invoices.keep(filter(None, (self._described(parts[0]) for parts in paying.values())))

    def expected(self, hosted: Hosted) -> Iterator[bytes]:
        """Yield the hashes that we would accept or might forward, were the channel's new HTLCs irrevocable."""
        for parts in _payments(self._coming(hosted)):
            if self._would_accept(parts if _is_whole(parts) else self._all_parts(_payment_of(parts[0]))):
                yield parts[0].htlc.payment_hash
        yield from (
            it.htlc.payment_hash for it in self._peeled.get(hosted.id, {}).values() if isinstance(it, Passing)
        )

    def _coming(self, hosted: Hosted) -> list[_Part]:
        """Return the parts for invoices among a channel's HTLCs that are unread, unsigned or still revocable."""
        channel, talk, known = hosted.logged, hosted.talk, self._peeled.pop(hosted.id, {})
        if channel is None or talk is None:
            return []
        unread = (message for message in talk.inbox if isinstance(message, wire.UpdateAddHtlc))
        adds = {htlc_of(add): add for add in (*talk.adds, *unread)[:MAX_HTLCS]}
        logged = (update.htlc for update in (*channel.returned, *channel.taken) if isinstance(update, Add))
        peeled = self._peeled[hosted.id] = {
            htlc: known[htlc] if htlc in known else self._of_use(hosted.id, htlc, adds.get(htlc))
            for htlc in (*logged, *adds)
        }
        return [part for part in peeled.values() if isinstance(part, _Part)]

    def _of_use(
        self, channel_id: bytes, htlc: Htlc, add: wire.UpdateAddHtlc | None
    ) -> _Part | Passing | None:
        part = self._read(channel_id, htlc, add)
        if isinstance(part, Passing):
            return part
        return part if isinstance(part, _Part) and self._payable(self._wallet.records.state, part) else None

    def _all_parts(self, payment: _Payment) -> list[_Part]:
        """Return the held and the coming parts of a payment in all channels."""
        channels, found = self._wallet.channels, [*self._open.values()]
        for key, peeled in list(self._peeled.items()):
            if key in channels and any(htlc.payment_hash == payment[0] for htlc in peeled):
                found += self._coming(channels[key])
        parts = {part.key: part for part in found if isinstance(part, _Part) and part.key[0] in channels}
        return [part for part in parts.values() if _payment_of(part) == payment]

    def _would_accept(self, parts: Sequence[_Part]) -> bool:
        state = self._wallet.records.state
        if self._safe_lock(state, parts) is None or not _is_whole(parts):
            return False
        dust_msat = Counter[bytes]()
        for part in (part for part in parts if capacity.is_small(part.htlc.msat)):
            dust_msat[part.key[0]] += part.htlc.msat
        return self._stop(state, parts, Means(self._wallet, state)) is None and all(
            msat <= capacity.dust_cap_msat(known_channel(state, key)) for key, msat in dust_msat.items()
        )

    def _read(
        self,
        channel_id: bytes,
        htlc: Htlc,
        add: wire.UpdateAddHtlc | None = None,
        *,
        is_forward: bool = False,
    ) -> _Part | Passing | Failure:
        context, add = self._wallet.context, add or self._wallet.onions.add_of(channel_id, htlc)
        if add is None or context.key is None:
            return LOST_ONION
        forwards = is_forward or any(it.forward_terms for it in self._wallet.members.reports().values())
        match peel_add(context.key, add, forwards=forwards):
            case Onward() as onward:
                return Passing((channel_id, htlc.id), htlc, onward, context.now_ms)
            case Arrived() as arrived:
                metadata = arrived.metadata or self._unstored.held_metadata(
                    htlc.payment_hash, arrived.payment_secret
                )
                return _Part((channel_id, htlc.id), htlc, replace(arrived, metadata=metadata), context.now_ms)
            case wire.UpdateFailHtlc(reason=reason):
                return Failure(reason)
            case malformed:
                return Failure(code=malformed.code)

    def _judge(self, entry: NextEntry, parts: Sequence[_Part], means: Means) -> Accept | None:
        """Return the step that accepts a payment, or else hold or fail its parts."""
        if (lock := self._safe_lock(entry.state, parts)) is None:
            self._reject(parts)
        elif (stop := self._stop(entry.state, parts, means)) is not None:
            decide = self._hold if stop.may_pass else self._decline
            decide(parts, _Reason(stop.hindrance.code, stop.hindrance.line))
        elif not _is_whole(parts):
            self._hold(parts, _INCOMPLETE)
        elif not entry.may_accept:
            self._hold(parts, _HANDOVER)
        elif (most := means.take(_deadlines(parts))) is not None:
            # Members would refuse its preimage, and its channel would have to close.
            text = f"the wallet's coins can close only {most} channels in time, and so many have unsettled payments"
            self._hold(parts, _Reason(Trouble.NO_COINS, f"{text}; {self._wallet.members.exits_advice()}"))
        else:
            return Accept(lock, tuple(part.key for part in parts))
        return None

    def _safe_lock(self, state: State, parts: Sequence[_Part]) -> InvoiceLock | None:
        """Return the lock of the invoice that these parts pay, or None if the payer has made a mistake."""
        least_expiry = self._wallet.members.tip() + blocks_needed(self._wallet.group) + MARGIN_BLOCKS
        is_unsafe = any(part.htlc.expiry < least_expiry for part in parts)
        return None if is_unsafe or len(parts) > MAX_HTLCS else self._payable(state, parts[0])

    def _stop(self, state: State, parts: Sequence[_Part], means: Means) -> Stop | None:
        """Return what stops a payment, a lasting reason first. An accepted HTLC that is not settled forces a close."""
        largest_msat = {part.key[0]: part.htlc.msat for part in sorted(parts, key=lambda it: it.htlc.msat)}
        lacks_coins = not means.covers({key for key, _ in _deadlines(parts)})
        stops = []
        for key, msat in largest_msat.items():
            hosted = self._wallet.channels[key]
            facts = means.added_to(hosted.facts, lacks_coins=lacks_coins)
            if fee_rates.excess(known_channel(state, key)) is not None:  # by a `take` in this entry
                facts = replace(facts, is_halted=True)
            stops.append(receiving_stop(hosted.channel, facts, msat))
        return min(filter(None, stops), key=lambda stop: stop.may_pass, default=None)

    def _described(self, part: _Part) -> Issued | None:
        metadata, secret = part.arrived.metadata, part.arrived.payment_secret
        return self._unstored.find(part.htlc.payment_hash, metadata, secret) if metadata else None

    def _payable(self, state: State, part: _Part) -> InvoiceLock | None:
        """Return the lock of the invoice that a part pays, unless that is unknown, not open or for another sum."""
        stored, arrived = self._invoices.find(part.htlc.payment_hash), part.arrived
        issued = stored or self._described(part)
        if (
            issued is None
            or (stored and stored.metadata)  # accepted before, and this host may have missed the preimage
            or issued.preimage
            or issued.is_cancelled
            or issued.client in self._wallet.suspended  # its lock may not open, which closes the channel
            or issued.client in self._wallet.false_locks
            or (stored and self._wallet.false_locks.is_false(part.htlc.payment_hash))
            or state.accepted_for(part.htlc.payment_hash)
        ):
            return None
        asked = issued.asked
        is_expired = self._wallet.context.turn.now.wall_ms > 1_000 * (asked.made_s + asked.life_s)
        is_right = asked.lock.msat <= arrived.total_msat <= 2 * asked.lock.msat
        has_secret = hmac.compare_digest(arrived.payment_secret, issued.secret)
        return asked.lock if has_secret and is_right and not is_expired else None

    # After any other code than these two, lnd avoids the payee for all payments.

    def _reject(self, parts: Sequence[_Part]) -> None:
        tip = self._wallet.members.tip()
        for part in parts:
            self._open[part.key] = Failure(unknown_payment(part.arrived.shared_secret, part.htlc.msat, tip))

    def _decline(self, parts: Sequence[_Part], reason: _Reason) -> None:
        """Fail a valid payment at once. After `MPP_TIMEOUT`, lnd would repeat it for a minute and use up the book."""
        self._reject(parts)
        self._tell(parts, reason)

    def _hold(self, parts: Sequence[_Part], reason: _Reason) -> None:
        """Leave parts undecided, unless they have waited too long."""
        if self._wallet.context.now_ms - min(part.since_ms for part in parts) >= PARTS_WAIT_MS:
            for part in parts:
                self._open[part.key] = Failure(seal_failure(part.arrived.shared_secret, Code.MPP_TIMEOUT))
            self._tell(parts, reason)

    def _tell(self, parts: Sequence[_Part], reason: _Reason) -> None:
        context, wallet_id = self._wallet.context, self._wallet.group.wallet_id
        told_at_ms = self._told_at_ms.get(reason.kind)
        if told_at_ms is None or context.now_ms - told_at_ms >= TELL_EVERY_MS:
            self._told_at_ms[reason.kind] = context.now_ms
            text = f"a payment of {parts[0].arrived.total_msat:,} msat to this wallet failed: {reason.text}"
            name = context.desk.wallet(wallet_id).charter.name
            context.turn.notify(Notice(wallet_id, name, bounded(text), Trouble.PAYMENT_FAILED.value))
