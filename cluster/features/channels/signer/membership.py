"""What one node knows and has promised as a member of one channel wallet. Only records change its promises."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import lru_cache
from operator import attrgetter

from msgspec.structs import replace

from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.signer.storing.continuity import RECORDS_LOST, Continuity
from cluster.features.channels.signer.storing.disk import Disk
from cluster.features.channels.signer.storing.shown_entries import Shown
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Identity
from cluster.protocol.records.channel.channel_events import EventRecords
from cluster.protocol.records.channel.channel_payloads import ExitApproved, PreimageOpened, Stored, promise_in
from cluster.protocol.records.channel.channel_pieces import piece_in
from cluster.protocol.records.channel.channels import ChannelEntryRecord, ChannelsBack, ChannelStateRecord
from cluster.protocol.records.log import Body
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from lightning.htlc_deadlines import has_revoked_its_htlcs
from lightning.log.certificates import certificate_of, certifiers, check_ack, check_certified, sign_verdict
from lightning.log.commitments import point_of_secret
from lightning.log.deltas import changed
from lightning.log.events import Acknowledged, Certified, LockOpened
from lightning.log.promises import Promises
from lightning.log.state import Accepted, Channel, State
from lightning.log.steps import Certificate, Fact, Verdict
from lightning.notes import ChannelNote, channel_of
from lightning.revocation import RevocationProof
from lightning.values import MAX_CHANNELS, Refusal

_ID = attrgetter("proposal.channel")


class Membership:
    """A member's identity, its part of the log, and its promises. `index` is its participant index."""

    def __init__(
        self,
        roster: Roster,
        identity: Identity,
        wallets: Mapping[bytes, Wallet],
        wallet_id: bytes,
        continuity: Continuity,
    ) -> None:
        self.roster = roster
        self.wallet_id = wallet_id
        self.group = group_of(wallets[wallet_id], roster)
        self.index = self.group.members.index(identity.public)
        self.continuity = continuity
        self._identity, self.me = identity, identity.public
        self._wallets = wallets
        self.promises = Promises()
        self.named_host = b""
        """The coordinator that the owners have named in place of the charter's host, if any."""
        self.exits_approved: set[bytes] = set()
        self.preimages_opened: set[PreimageOpened] = set()
        """The openings for invoices that the certified state still holds."""
        self.revocations: dict[bytes, RevocationProof] = {}
        """By channel, the proof with the highest number that this member was shown."""
        self.shown: tuple[Shown, ...] = ()
        """The valid entries on top of the certified state that fellows have shown."""
        self.disk = Disk()
        self.is_unstored = False
        """True while the certified state is only in memory, for lack of free disk."""
        self._unwritten: set[Stored] = set()
        """The current openings and proofs that are only in memory."""
        self.is_damaged = False
        """True from a start that could not rebuild the signed states, until the next certified one."""
        self._records = EventRecords()
        self._is_checked = self._has_gap = False
        self._secrets: dict[bytes, tuple[int, bytes]] = {}
        """By channel, the number and secret of a commitment that the peer has revoked outside this member's log."""
        self._notes: tuple[ChannelNote, ...] = ()
        self._channels: tuple[Channel, ...] | None = ()
        self.verdict_on = lru_cache(2 * MAX_CHANNELS)(self._state_fact)
        """Signs a fact. A report repeats its facts after every record."""

    @property
    def wallet(self) -> Wallet:
        """The wallet, with its current address indexes."""
        return self._wallets[self.wallet_id]

    def sign(self, message: bytes) -> bytes:
        """Sign an acknowledgement or a verdict with this node's identity key."""
        return self._identity.sign(message)

    def _state_fact(self, fact: Fact) -> Verdict:
        return sign_verdict(self.group, fact, self.index, self.sign)

    # Readiness.

    def fault(self) -> Refusal | None:
        """Return why this member gives no acknowledgement, verdict or opening now, or None. It still signs claims."""
        if self.state.epoch != self.group.epoch:
            # An old member opens nothing once it has the certificate of `members`, and a new one nothing before.
            if self.admits_loss and (lost := self.continuity.fault()):
                return Refusal(NOT_READY, lost.why, lost.advice)
            return Refusal(NOT_READY, "the wallet's channels are in the hands of other members than this one")
        return self.continuity.fault()

    @property
    def admits_loss(self) -> bool:
        """True if the `fault` is that this member may have lost records."""
        if self.state.epoch != self.group.epoch:
            # A recovered member starts from the first state, whose members may long have been replaced.
            return self.certificate is None and self.continuity.is_lost
        return (fault := self.continuity.fault()) is not None and fault.tag == RECORDS_LOST

    @property
    def is_ready(self) -> bool:
        """True if this member may give acknowledgements, verdicts and openings."""
        return self.fault() is None

    def check_ready(self) -> None:
        """Raise Refusal unless this member may give acknowledgements, verdicts and openings."""
        if (fault := self.fault()) is not None:
            raise fault

    # Channels.

    @property
    def state(self) -> State:
        """The newest certified state."""
        return self.promises.state

    @property
    def certificate(self) -> Certificate | None:
        """The certificate of `state`. Only the first state has none."""
        return self.promises.certificate

    @property
    def pending(self) -> Acknowledged | None:
        """The entry on top of `state` that this member has acknowledged."""
        return self.promises.pending

    @property
    def newest(self) -> State:
        """The state after the newest entry that this member has acknowledged or seen certified."""
        return self.promises.newest

    @property
    def possible(self) -> list[State]:
        """The states that may be the newest certified one.

        Any t honest members include more than f that have acknowledged that. Fewer could have made an entry up.
        """
        own = [self.state] if self.pending is None else [self.state, self.pending.state]
        return own + [each.state for each in self.shown if len(each.acks) > self.group.f]

    def has_ended_htlcs(self, channel_id: bytes) -> bool:
        """Return True if a channel's HTLCs in the certified state only wait for the next entry to remove them."""
        state = self.state
        return has_revoked_its_htlcs(
            certifiers(self.group, state), self.certificate, state.channel(channel_id)
        )

    @property
    def being_paid(self) -> list[Accepted]:
        """The accepted invoices that may still need a claim on chain."""
        return [
            each
            for each in self.newest.accepted
            if self.pending or not all(self.has_ended_htlcs(part.channel) for part in each.parts)
        ]

    def show(self, shown: tuple[Shown, ...]) -> None:
        """Take the entries that fellows have shown, in place of those before."""
        self.shown, self._channels = shown, None

    def opened(self, channel_id: bytes) -> tuple[Channel, ...]:
        """Return each version of a channel whose newest commitment's exit lock this member has opened."""
        return tuple(opened.channel for opened in self.promises.opened if opened.channel.id == channel_id)

    @property
    def channels(self) -> tuple[Channel, ...]:
        """The channels as duties must read them. It is the same object until a record changes it.

        Each has every commitment that may be mined as far as this member knows: the certified ones, those of the
        pending and shown entries, and those that it has opened. So `ours` and `theirs` may be longer than in a
        state, and two of their commitments may have one number. The stage is the certified one, if there is one.
        """
        if self._channels is None:
            channels = dict(zip(map(_ID, self.state.channels), self.state.channels, strict=True))
            for key in self._with_versions():
                if known := list(filter(None, (self.state.channel(key), self.newest.channel(key)))):
                    channels[key] = _merged(
                        known, self._shown_of(key), self.opened(key), self._secrets.get(key)
                    )
            self._channels = self._with_noted(channels)
        return self._channels

    def _with_versions(self) -> Iterable[bytes]:
        """Return the ids of the channels of which the member may know more than the certified state holds."""
        states = self.newest, *(each.state for each in self.shown)
        newer = (channel.id for state in states for channel in changed(self.state.channels, state.channels))
        return dict.fromkeys((*newer, *(each.channel.id for each in self.promises.opened), *self._secrets))

    def take_notes(self, notes: tuple[ChannelNote, ...]) -> None:
        """Take the channels' notes. One that the log lacks comes from a backup, and is watched for claims."""
        self._notes, self._channels = notes, None

    def _with_noted(self, channels: dict[bytes, Channel]) -> tuple[Channel, ...]:
        for note in self._notes:
            known = channels.get(note.channel)
            if note.channel not in self.state.used_ids if known is None else known.terms is None:
                channels[note.channel] = channel_of(self.group, note)
        return tuple(channels.values())

    def _shown_of(self, channel_id: bytes) -> list[Channel]:
        # Before our first commitment is certified, a rival may name another funding coin, and nothing is at stake.
        certified = self.state.channel(channel_id)
        versions = (each.state.channel(channel_id) for each in self.shown if certified and certified.ours)
        return [version for version in versions if version is not None]

    def channel(self, channel_id: bytes) -> Channel | None:
        """Return the channel with this id as duties must read it, or None."""
        return next((channel for channel in self.channels if channel.id == channel_id), None)

    def learn_secret(self, secret: bytes) -> None:
        """Note the secret of a commitment that the peer is due to revoke, and ignore anything else.

        It is not stored: it proves itself, and whoever has shown it does so again.
        """
        point = point_of_secret(secret)
        for channel in self.state.channels:
            for theirs in channel.theirs[:-1]:
                if theirs.point == point and self._secrets.get(channel.id) != (theirs.number, secret):
                    self._secrets[channel.id], self._channels = (theirs.number, secret), None

    # Records.

    def store(self, event: Stored, turn: Turn, charge: Callable[[int], None] = lambda size: None) -> None:
        """Queue the records of an event, which takes effect at once and is committed before any reply.

        `charge` first gets their size in bytes, and may refuse them.
        """
        self.check_rebuilt(turn)
        if isinstance(event, Certified) and self.disk.is_full and not self._changes_role(event.state):
            self._take(event)
            self.is_unstored = True
            return
        if self.disk.is_exhausted and self._can_wait(event):
            self._take(event)
            self._unwritten = self._current({*self._unwritten, event})
            return
        if not isinstance(event, Certified | RevocationProof):
            self.store_state(turn)
        self._write(event, turn, charge)

    def _can_wait(self, event: Stored) -> bool:
        """Return True for an event that a host can cause without end, and that fellows would show again."""
        if not isinstance(event, RevocationProof):
            return isinstance(event, PreimageOpened) and self.is_unstored
        channel, before = self._records.state.channel(event.channel), self.revocations.get(event.channel)
        # After a restart the member could open the stored state's commitment, or that of an entry on top.
        number = channel.ours[-1].number if channel and channel.ours else 0
        return event.number < number or (before is not None and before.number > number)

    def _current(self, events: set[Stored]) -> set[Stored]:
        return events & {*self.preimages_opened, *self.revocations.values()}

    def store_unwritten(self, turn: Turn) -> None:
        """Store all that is only in memory."""
        self.store_state(turn)
        self._store_events(turn)

    def _store_events(self, turn: Turn) -> None:
        events, self._unwritten = self._unwritten, set()
        for event in self._current(events) if events else ():
            self._write(event, turn, lambda size: None)

    def store_state(self, turn: Turn) -> None:
        """Store the certified state, if it is only in memory."""
        if self.is_unstored and self.certificate is not None:
            self._write(Certified(self.state, self.certificate), turn, lambda size: None)

    def _changes_role(self, after: State) -> bool:
        """Return True for a change of members, or this member's return. Other records rest on such a state."""
        old, new = (
            (it.epoch, it.retiring, [each for each in it.returns if each.identity == self.me])
            for it in (self.state, after)
        )
        return old != new

    def _write(self, event: Stored, turn: Turn, charge: Callable[[int], None]) -> None:
        if isinstance(event, LockOpened):
            event = replace(event, beneath=None)  # it is the certified state, which the earlier records hold
        records = self._records.write(event, self.promises.nonces, turn.now.wall_ms)
        charge(sum(len(record.payload) for record in records))
        for record in records:
            turn.store(record, self.wallet_id)
        if isinstance(event, Certified):  # a proof in memory may bar this state's exit
            self._store_events(turn)

    def check_rebuilt(self, turn: Turn) -> None:
        """Once after a start, count as restored unless the rebuilt states are the signed ones. Claims go on."""
        if self._is_checked:
            return
        self._is_checked = True
        self.is_damaged = self._has_gap or not self._is_as_signed()
        if self.is_damaged:
            self._records.start_over()
            self.continuity.lose(turn)

    def _is_as_signed(self) -> bool:
        try:
            check_certified(self.group, self.state, self.certificate)
            if (pending := self.pending) is not None:
                group = self.group.of_epoch(self.state.epoch)
                check_ack(group, certificate_of(group, pending.entry, pending.state, ()), pending.ack)
        except Refusal:
            return False
        return True

    def _read(self, entry: Body) -> Stored | None:
        self._has_gap &= not isinstance(entry, ChannelsBack)
        try:
            return self._records.read(entry)
        except ValueError:
            if not isinstance(entry, ChannelEntryRecord | ChannelStateRecord) or not piece_in(entry.payload):
                raise
            self._has_gap = True
            return None

    def apply(self, entry: Body) -> None:
        """Update the membership from a new or replayed record of this wallet."""
        self.continuity.apply(entry)
        event = self._read(entry)
        self.is_unstored &= not isinstance(event, Certified)
        self._take(event)

    def _take(self, event: Stored | None) -> None:
        if isinstance(event, ExitApproved):
            self.exits_approved.add(event.channel)
        elif isinstance(event, PreimageOpened):
            self.preimages_opened.add(event)
        elif isinstance(event, RevocationProof):
            self.revocations[event.channel], self._channels = event, None
        elif event is not None:
            self.promises, self._channels = self.promises.after(event), None
            if isinstance(event, Certified):
                if self.is_damaged and not self._is_as_signed():  # only the pending entry can still be wrong
                    self.promises = replace(self.promises, last=None)
                self.is_damaged = False
                self._forget_ended()

    def _forget_ended(self) -> None:
        self.shown = tuple(each for each in self.shown if each.entry.height > self.state.height)
        accepted = {each.invoice.payment_hash for each in self.state.accepted}
        self.preimages_opened = {
            opened for opened in self.preimages_opened if opened.payment_hash in accepted
        }
        self.revocations = {key: proof for key, proof in self.revocations.items() if self.state.channel(key)}

    def needs(self, entry: Body) -> bool:
        """Return False for a record that a snapshot can archive, because it holds no current promise."""
        if isinstance(entry, ChannelEntryRecord | ChannelStateRecord):
            return self._records.needs(entry)
        event = promise_in(entry)
        if isinstance(event, RevocationProof):
            newest = self.revocations.get(event.channel)
            return event == newest or newest in self._unwritten
        return not isinstance(event, PreimageOpened) or event in self.preimages_opened


def _merged(
    known: Sequence[Channel],
    shown: Sequence[Channel],
    opened: Sequence[Channel],
    secret: tuple[int, bytes] | None,
) -> Channel:
    """Join the certified and the pending version of a channel, and add the other commitments and secrets."""
    versions = (*known, *shown, *opened)
    funded = next(
        (version for version in (*reversed(known), *opened) if version.terms is not None), known[-1]
    )
    ours = _distinct(commitment for version in versions for commitment in version.ours)
    theirs = _distinct(commitment for version in (*known, *shown) for commitment in version.theirs)
    secrets = _distinct(each for version in (funded, *shown) for each in version.their_secrets)
    return replace(
        funded,
        stage=known[0].stage,
        ours=tuple(sorted(ours, key=lambda commitment: commitment.signers.exit_lock.number)),
        theirs=theirs,
        their_secrets=(*secrets, secret) if secret else secrets,
    )


def _distinct[T](values: Iterable[T]) -> tuple[T, ...]:
    return tuple(dict.fromkeys(values))
