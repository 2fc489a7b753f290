"""Which coordinator a member obeys as the host, and what it keeps so that another can take over."""

from __future__ import annotations

from collections import deque

from msgspec.structs import replace

from cluster.features.channels.protocol.clients.host_requests import NameHost
from cluster.features.channels.protocol.members import hosts
from cluster.features.channels.protocol.members.hosts import (
    Appointment,
    HostChange,
    Hosting,
    HostNotes,
    KeepNotes,
    ShowHost,
)
from cluster.features.channels.protocol.members.orders import NOT_READY, Opening, Reply
from cluster.features.channels.signer.judging import Judging
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.records.channel.channels import ChannelNotesRecord
from cluster.protocol.records.log import Body
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.signer.judge.judgement import Judge
from lightning.log.deltas import changed
from lightning.log.state import State
from lightning.node_key import check_identity_lock
from lightning.notes import ChannelNote, note_of
from lightning.values import Refusal, Value, decode, encode

HOST_ASKED, HOST_CHANGED, BACKUP_OUTDATED = "channel-host-asked", "channel-host-changed", "channel-backup"
"""The codes of the owner's notices."""

NOT_APPOINTED = "channel-host-not-appointed"

AHEAD_MS = 600_000
"""How far a change may be ahead of this node's clock. One from the future would outrank every honest one."""

MAX_CHANGES_AN_HOUR = 64
"""Each change of an address is stored and rewrites the backup, so a host must not make them without limit."""


class Kept(Value, frozen=True):
    """The payload of `channel-notes`. `approved` is the last change that this node's owner has approved."""

    notes: HostNotes = HostNotes()
    approved: HostChange | None = None
    aliases: hosts.AliasPairs = ()


class Hosts:
    """One member's part in a change of the host. A member that has lost records takes part like any other."""

    def __init__(
        self, membership: Membership, secrets: ChannelSecrets, judge: Judge, judging: Judging
    ) -> None:
        self._membership, self._secrets, self._judge, self._judging = membership, secrets, judge, judging
        self.kept = HostNotes()
        self.approved: HostChange | None = None
        self._aliases: hosts.AliasPairs = ()
        self._asked: dict[bytes, HostChange] = {}
        self._record: Body | None = None
        self._noted: State | None = None
        self._account: tuple[Hosting, bytes] | None = None
        self._changed_ms: deque[int] = deque(maxlen=MAX_CHANGES_AN_HOUR)

    def is_host(self, identity: bytes) -> bool:
        """Return True for the coordinator of the newest appointment or, without one, of the charter."""
        if self.kept.appointment is not None:
            return identity == self.kept.appointment.change.host
        return self._is_first(identity)

    def _is_first(self, identity: bytes) -> bool:
        spec = channel_spec(self._membership.wallet.charter)
        return spec is not None and identity.startswith(spec.host_prefix)

    def account(self) -> tuple[Hosting, bytes]:
        """Return what coordinators are told, and its mark."""
        membership, appointment = self._membership, self.kept.appointment
        is_lost = membership.continuity.is_lost
        if self._account is None or self._account[0].is_lost != is_lost:
            # Signing the appointed change too lets a later member verify it, when its first signers have left.
            changes = sorted(
                filter(None, {None if appointment is None else appointment.change, self.approved})
            )
            signed = (
                hosts.approve(membership.group, each, membership.me, membership.sign) for each in changes
            )
            hosting = Hosting(self.kept, tuple(self._asked.values()), tuple(signed), is_lost)
            self._account = hosting, hosts.mark_of(hosting)
        return self._account

    # The owner.

    def waiting(self, wall_ms: int) -> list[HostChange]:
        """Return the changes that this node's owner could approve now."""
        fresh = (each for each in self._asked.values() if wall_ms <= each.at_ms + hosts.REQUEST_LIFE_MS)
        return [change for change in fresh if self._is_later(change)]

    def approve(self, change: HostChange, turn: Turn) -> None:
        """Store the owner's approval of one of the `waiting` changes."""
        if change != self.approved:
            self._store(self.kept, turn, change)

    # Orders.

    def show(self, order: ShowHost, coordinator: bytes, turn: Turn) -> Hosting:
        """Take a newer appointment from any coordinator, and a client's request that names this one."""
        if order.appointment is not None and hosts.is_newer(order.appointment, self.kept.appointment):
            self._adopt(order.appointment, turn)
        if order.request is not None:
            self._take_request(order.request, coordinator, turn)
        return self.account()[0]

    def obey(self, order: KeepNotes | hosts.KeepAliases | hosts.AskIdentity, turn: Turn) -> Reply:
        """Carry out an order that only the host may give."""
        if isinstance(order, hosts.KeepAliases):
            return self._keep_aliases(order, turn)
        return self.keep(order, turn) if isinstance(order, KeepNotes) else self.open()

    def _keep_aliases(self, order: hosts.KeepAliases, turn: Turn) -> hosts.Aliases:
        """Store the first alias of each channel in the log. That bounds the records, and an alias stays valid."""
        aliases = dict(order.aliases) | dict(self._aliases)
        new = tuple(pair for pair in aliases.items() if self._membership.state.channel(pair[0]))
        if set(new) - set(self._aliases):
            self._write(Kept(self.kept, self.approved, new), turn)
        return hosts.Aliases(self._aliases)

    def keep(self, order: KeepNotes, turn: Turn) -> Hosting:
        """Store the host's addresses, and its lock unless there is one."""
        check_identity_lock(self._membership.group.key, order.identity)
        self.follow(turn)
        addresses = dict(order.addresses)
        notes = tuple(replace(n, address=addresses.get(n.channel, n.address)) for n in self.kept.notes)
        # The first lock stays, or a hostile host could take the node id from all later ones.
        new = replace(self.kept, identity=self.kept.identity or order.identity, notes=notes)
        if new != self.kept:
            now_ms, times = turn.now.monotonic_ms, self._changed_ms
            if len(times) == MAX_CHANGES_AN_HOUR and now_ms - times[0] < 3_600_000:
                raise Refusal(
                    NOT_READY, "the peers' addresses have changed too often", "try again in an hour"
                )
            times.append(now_ms)
            self._store(new, turn)
        return self.account()[0]

    def open(self) -> Opening:
        """Open the lock of the node key. The caller has checked that the host asks."""
        if self.kept.appointment is None or self.kept.identity is None:
            raise Refusal(NOT_APPOINTED, "the node key is opened only for a host that the owners have named")
        return Opening(self._secrets.identity_opening(self._membership.group, self.kept.identity))

    def follow(self, turn: Turn) -> None:
        """Give each certified channel with a funding coin a note, and drop those of channels that have left."""
        state = self._membership.state
        before, self._noted = self._noted, state
        if state is before or (
            before and before.used_ids == state.used_ids and _has_same_notes(before, state)
        ):
            return
        known = {note.channel: note for note in self.kept.notes}
        notes = {key: note for key, note in known.items() if state.channel(key) or key not in state.used_ids}
        for channel in state.channels:
            if note := note_of(channel, known[channel.id].address if channel.id in known else ""):
                notes[channel.id] = note
        if notes != known:
            self._store(replace(self.kept, notes=tuple(notes.values())[-hosts.MAX_NOTES :]), turn)

    # Records.

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record of this wallet."""
        if isinstance(entry, ChannelNotesRecord):
            kept = decode(entry.payload, Kept)
            self.kept, self.approved, self._record, self._account = kept.notes, kept.approved, entry, None
            self._aliases, self._noted = kept.aliases, None
            self._membership.take_notes(self.kept.notes)
            self._membership.named_host = self.kept.appointment.change.host if self.kept.appointment else b""

    def needs(self, entry: Body) -> bool:
        """Return False for a record that a newer one has replaced."""
        return not isinstance(entry, ChannelNotesRecord) or entry == self._record

    def _store(self, new: HostNotes, turn: Turn, approved: HostChange | None = None) -> None:
        if _recoverable(new) - _recoverable(self.kept):
            text = (
                "the channels have changed, so earlier copies of this wallet's backup cannot recover them all"
            )
            command = f"assent backup show --wallet {self._membership.wallet.charter.name} --out FILE"
            self._tell(f"{text}; make a new one here with `{command}`", BACKUP_OUTDATED, turn)
        self._write(Kept(new, approved or self.approved, self._aliases), turn)

    def _write(self, kept: Kept, turn: Turn) -> None:
        turn.store(ChannelNotesRecord(turn.now.wall_ms, encode(kept)), self._membership.wallet_id)

    # Internals.

    def _is_later(self, change: HostChange) -> bool:
        return self.kept.appointment is None or change > self.kept.appointment.change

    def _adopt(self, shown: Appointment, turn: Turn) -> None:
        appointment = hosts.newest_appointment(self._membership.group, shown.approvals)
        if appointment is not None and self._is_later(appointment.change):
            self._store(replace(self.kept, appointment=appointment), turn)
            name = self._membership.roster.name_of(appointment.change.host)
            self._tell(f"the owners have made {name} the host of the channels", HOST_CHANGED, turn)

    def _take_request(self, request: SignedMessage, coordinator: bytes, turn: Turn) -> None:
        membership = self._membership
        client, asks = self._judging.read_request(request, NameHost, turn)
        change, roster = asks.change, membership.roster
        if change.host != coordinator or self._judge.suspensions.fault(coordinator):
            raise Refusal(NOT_APPOINTED, "the request names another coordinator, or a suspended one")
        if not -hosts.REQUEST_LIFE_MS <= change.at_ms - turn.now.wall_ms <= AHEAD_MS:
            raise Refusal(NOT_APPOINTED, "the request is too old or from the future", "check the clocks")
        waiting = {each.host: each for each in self.waiting(turn.now.wall_ms)}
        known = waiting.get(coordinator)
        if not self._is_later(change) or (change <= known if known else len(waiting) >= hosts.MAX_ASKED):
            return
        self._asked, self._account = waiting | {coordinator: change}, None
        if known is None and change != self.approved:
            name = roster.name_of(coordinator)
            text = f"{roster.name_of(client)} asks that {name} host the channels; if you expect that, run "
            self._tell(f"{text}`assent channel host {name} --this-node`", HOST_ASKED, turn)

    def _tell(self, text: str, code: str, turn: Turn) -> None:
        turn.notify(Notice(self._membership.wallet_id, self._membership.wallet.charter.name, text, code))


def _recoverable(kept: HostNotes) -> set[tuple[ChannelNote, bytes | None]]:
    return {(note, kept.identity) for note in kept.notes}


def _has_same_notes(before: State, after: State) -> bool:
    old, new = changed(after.channels, before.channels), changed(before.channels, after.channels)
    return [note_of(channel, "") for channel in old] == [note_of(channel, "") for channel in new]
