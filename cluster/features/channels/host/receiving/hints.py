"""Keeps the terms on which peers forward into our channels. Those are not announced, so each invoice names them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from itertools import chain, zip_longest

from msgspec.structs import replace

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.abilities import worth_hinting
from cluster.features.channels.protocol.clients.ability import Ability
from cluster.features.channels.protocol.clients.channel_facts import Forwarding, Invoiced
from cluster.features.channels.protocol.clients.payments import NewInvoice, Paths
from cluster.features.channels.protocol.clients.route_terms import own_alias, own_hop
from cluster.protocol.machine.pacing import rate_limits
from lightning.invoices import Hint
from lightning.log.capacity import SMALL_HTLC_SATS
from lightning.log.state import Channel
from lightning.values import Refusal, Value
from lightning.wire import messages as wire
from lightning.wire.features import OUR_FEATURES

MAX_HINTS = 6
"""More would make an invoice too long for a QR code that is easy to scan."""

MAX_STORED, STORE_EVERY_MS = 8, 600_000
"""A channel's allowance of records, since its peer can sign new terms hundreds of times a second."""

TERMS_WAIT_MS = 5_000
"""How long invoices wait for a new channel's terms. lnd sends them as soon as the channel is ready."""

_MAX_MSAT = 21 * 10**17
_DISABLED = 2

_EXPIRY_STEP_S = 300
"""Expiries are rounded up to this, so that few invoices cost another record."""


class _Heard(Value, frozen=True):
    hint: Hint
    timestamp: int
    forwarding: Forwarding = Forwarding()


class _Needed(Value, frozen=True):
    invoiced: Invoiced = ()


class _Given(Value, frozen=True):
    paths: Paths


class Hints:
    """The peer's newest `channel_update` for each channel, and any route hint that a client has given for it."""

    def __init__(self, wallet: WalletParts) -> None:
        self._wallet, self._shelf = wallet, wallet.shelves.add("hints", _Heard)
        self._stores = rate_limits(MAX_STORED, STORE_EVERY_MS)
        wallet.peer_at = self._peer_at
        self._unstored: dict[bytes, _Heard] = {}
        self._awaited_ms: dict[tuple[bytes, bool], int] = {}
        """Since when invoices wait for a channel's terms, before and after its peer has said that it is ready."""
        self._needed = wallet.shelves.add("invoiced", _Needed)
        self._given = wallet.shelves.add("given-hints", _Given)
        self.abilities: Callable[[], dict[bytes, Ability]] = dict
        """Returns what each channel can do now."""

    def choose(self, abilities: Mapping[bytes, Ability], msat: int) -> dict[bytes, int]:
        """Return the channels that an invoice for this amount names, the best first, with what each can receive."""
        known = {key: each for key, each in abilities.items() if self.forwarding(key) is not None}
        return {key: known[key].receivable_msat for key in worth_hinting(known, msat)[:MAX_HINTS]}

    def are_awaited(self) -> bool:
        """Return True if a new channel's terms may come in a moment. An invoice without them would never name it."""
        now_ms, channels = self._wallet.context.now_ms, self._wallet.channels
        self._awaited_ms = {key: at_ms for key, at_ms in self._awaited_ms.items() if key[0] in channels}
        since_ms = [
            self._awaited_ms.setdefault((key, hosted.note.second_point is None), now_ms)
            for key, hosted in channels.items()
            if self.forwarding(key) is None and _may_send_terms(hosted)
        ]
        return any(now_ms - at_ms < TERMS_WAIT_MS for at_ms in since_ms)

    def take_update(self, peer: bytes, update: wire.ChannelUpdate) -> None:
        """Keep an update that the peer has signed, if it is about a channel with it."""
        fitting = [
            each.id for each in self._wallet.records.state.channels if self._fits(each, peer, update.scid)
        ]
        heard = self._shelf.open | self._unstored
        # Members do not report a transaction's place in its block, so two channels may fit.
        same = [key for key in fitting if key in heard and heard[key].hint.scid == update.scid]
        channel_id = next(iter(same or [key for key in fitting if key not in heard] or fitting), None)
        if channel_id is None:
            return
        hint = Hint(peer, update.scid, update.base_msat, update.ppm, update.delta)
        is_disabled = bool(update.channel_flags & _DISABLED)
        forwarding = Forwarding(min(update.min_msat, _MAX_MSAT), min(update.max_msat, _MAX_MSAT), is_disabled)
        before = heard.get(channel_id)
        if before is None or (
            (hint, forwarding) != (before.hint, before.forwarding) and update.timestamp >= before.timestamp
        ):
            self._unstored[channel_id] = _Heard(hint, update.timestamp, forwarding)
            self._store()

    def use(self, channel_id: bytes, paths: Paths) -> None:
        """Store the paths by which invoices name a channel. Raise Refusal unless they end with its peer's hop."""
        if (channel := self._wallet.records.state.channel(channel_id)) is None:
            raise Refusal(Trouble.UNKNOWN, f"the wallet has no open channel {channel_id.hex()[:12]}")
        if any(path[-1].source != channel.proposal.peer for path in paths):
            reason = f"it is not from the channel's peer, {channel.proposal.peer.hex()}"
            raise Refusal(Trouble.BAD_REQUEST, f"{reason}", "name the channel with the node that printed it")
        if any(not 0 <= hop.scid < 2**64 for path in paths for hop in path):
            raise Refusal(Trouble.BAD_REQUEST, "a short channel id must fit into 8 bytes")
        if paths and self._given.open.get(channel_id) != _Given(paths):
            self._given.put(_Given(paths), channel_id, is_open=True)
        elif not paths and self.is_given(channel_id):
            self._given.drop(channel_id)

    def is_given(self, channel_id: bytes) -> bool:
        """Return True if invoices name a channel by a client's route hint."""
        return channel_id in self._given.open

    def paths(self, channels: Iterable[bytes]) -> tuple[tuple[Hint, ...], ...]:
        """Return the hints for channels from `choose`. Each channel has one path before any has two."""
        heard, given = self._shelf.open | self._unstored, self._given.open
        each = (
            given[key].paths if key in given else [(self._by_alias(key, heard[key].hint),)]
            for key in channels
        )
        return tuple(filter(None, chain.from_iterable(zip_longest(*each))))[:MAX_HINTS]

    def note_invoice(self, named: Mapping[bytes, int], new: NewInvoice, client: bytes) -> None:
        """Store the expiry of an invoice with each of its channels without which it could not be paid."""
        until_s = min(-(-(new.made_s + new.life_s) // _EXPIRY_STEP_S) * _EXPIRY_STEP_S, 2**32 - 1)
        spare_msat = sum(named.values()) - new.lock.msat
        for key in (key for key, msat in named.items() if msat > spare_msat):
            before = self.invoiced(key)
            by_client = {who: (at_s, who) for at_s, who in sorted((*before, (until_s, client)))}
            if (latest := tuple(sorted(by_client.values())[-2:])) != before:
                self._needed.put(_Needed(latest), key, is_open=True)

    def invoiced(self, channel_id: bytes) -> Invoiced:
        """Return until when invoices, paid or not, need a channel."""
        return self._needed.open.get(channel_id, _Needed()).invoiced

    def forwarding(self, channel_id: bytes) -> Forwarding | None:
        """Return the amounts that the peer forwards into a channel, or None if it has not said."""
        heard = self._unstored.get(channel_id) or self._shelf.open.get(channel_id)
        if heard is None and self.is_given(channel_id):
            return Forwarding(1000 * SMALL_HTLC_SATS)
        return None if heard is None else heard.forwarding

    def scid(self, channel_id: bytes) -> bytes:
        """Return the short id by which invoices name a channel, or empty bytes."""
        return self.paths([channel_id])[0][-1].scid.to_bytes(8) if self.forwarding(channel_id) else b""

    def own_hop(self, channel_id: bytes) -> Hint | None:
        """Return the short id, fee and delta that we name for a channel, or None unless w members list it."""
        wallet = self._wallet
        terms = [it.forward_terms for it in wallet.members.reports().values() if it.forward_terms]
        return own_hop(wallet.context.node_id, channel_id, terms, wallet.group.w)

    def channel_named(self, scid: int) -> bytes | None:
        """Return the channel that an onion names: by our alias, or by its place in the chain as its peer gave it."""
        ids, heard = (
            [each.id for each in self._wallet.records.state.channels],
            self._shelf.open | self._unstored,
        )
        named = [key for key in ids if own_alias(key) == scid]
        named = named or [key for key in ids if key in heard and heard[key].hint.scid == scid]
        return named[0] if len(named) == 1 else None

    def funding_height(self, channel_id: bytes) -> int:
        """Return the height in the short id by which the peer knows a channel, or 0."""
        heard = self._unstored.get(channel_id) or self._shelf.open.get(channel_id)
        return 0 if heard is None else heard.hint.scid >> 40

    def tidy(self) -> None:
        """Store the hints that had to wait, and drop those of channels that have left the log."""
        self._store()
        if closed := [key for key in self._shelf.open if self._wallet.records.state.channel(key) is None]:
            self._shelf.drop(*closed)
            self._needed.drop(*closed)
        if closed := [key for key in self._given.open if self._wallet.records.state.channel(key) is None]:
            self._given.drop(*closed)
            self._needed.drop(*closed)

    def _peer_at(self, scid: int) -> bytes | None:
        """Return the peer of our channel with this short id or alias."""
        hints = ((key, heard.hint) for key, heard in (self._shelf.open | self._unstored).items())
        return next((it.source for key, it in hints if scid in (it.scid, self._by_alias(key, it).scid)), None)

    def _by_alias(self, channel_id: bytes, hint: Hint) -> Hint:
        """Name the channel by the peer's alias, if it has one. Eclair forwards by no other id."""
        note = self._wallet.records.notes.get(channel_id)
        return replace(hint, scid=int.from_bytes(note.alias)) if note and note.alias else hint

    def _store(self) -> None:
        now_ms = self._wallet.context.now_ms
        for channel_id in [key for key in self._unstored if self._stores[key].has_left(now_ms)]:
            self._stores[channel_id].use(1, now_ms)
            self._shelf.put(self._unstored.pop(channel_id), channel_id, is_open=True)

    def _fits(self, channel: Channel, peer: bytes, scid: int) -> bool:
        note = self._wallet.records.notes.get(channel.id)
        if channel.proposal.peer != peer or channel.terms is None or note is None or note.view is None:
            return False
        # After a reorganisation the peer may keep the short id that the funding had first.
        heights = {note.view.funding_height, note.taken_height} - {0}
        return scid >> 40 in heights and scid & 0xFFFF == channel.terms.vout


def _may_send_terms(hosted: Hosted) -> bool:
    # A peer with exactly our features runs Assent, which sends none.
    connection = hosted.connection
    return connection is not None and connection.features != OUR_FEATURES and not hosted.is_ending
