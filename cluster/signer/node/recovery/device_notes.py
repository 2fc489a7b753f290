"""Signs a new note whenever this node's device, policy or settings change, and keeps its peers' notes."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress

from msgspec.structs import replace

from cluster.protocol.board.board import Board
from cluster.protocol.board.notes import Notes
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.device_notes import LATEST_NOTE_MS, MAX_NOTE_BYTES, Device, DeviceNote
from cluster.protocol.messages.codec import Identity, decode, encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import NoteKept
from cluster.protocol.records.signer.clocks import BootRecord
from cluster.protocol.roster.device_notes import Noted, sign_note
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.noted_policy import noted_policy
from cluster.signer.judge.profiles import Profiles
from cluster.signer.node.recovery.kept_settings import SettingsKeeper


class NoteKeeper(Notes):
    """A node's notes."""

    def __init__(
        self,
        roster: Roster,
        identity: Identity,
        profiles: Profiles,
        settings: SettingsKeeper,
        board: Board,
        amended: Callable[[], tuple[bytes, ...]],
    ) -> None:
        super().__init__(roster)
        self._board = board
        self._identity = identity
        self._profiles = profiles
        self._settings = settings
        self._checked: object = None
        self._has_booted = False
        self._is_from_backup = False
        self.device: Device | None = None
        """What this node runs on. It signs no note until its process has said so."""
        self._amended = amended
        """Returns the ids of the holds whose policies this node has in an amended form."""

    @property
    def own(self) -> Noted | None:
        """This node's newest note."""
        return self.by_node.get(self._identity.public)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        before = self.own
        super().apply(entry, wallet_id)
        if isinstance(entry, BootRecord):
            self._has_booted = True
        elif self.own != before:
            self._is_from_backup = isinstance(entry, NoteKept) and not self._has_booted

    def amended_before(self) -> tuple[bytes, ...]:
        """Return the amended holds in this node's last note, as from a backup, if that is about its policies."""
        own = self.own
        return own.note.amended if own is not None and _digests_in(own.note) == self._digests() else ()

    def tick(self, turn: Turn) -> None:
        """Sign a note if the stored one is no longer true, or is not on the board."""
        if self.device is not None and self._roster.node(self._identity.public) is not None:
            self._renew(self.device, turn)

    def _digests(self) -> dict[bytes, bytes]:
        return {wallet_id: record.digest for wallet_id, record in self._profiles.kept.items()}

    def _renew(self, device: Device, turn: Turn) -> None:
        digests = self._digests()
        own = self.own
        if (inputs := (device, digests, self._settings.sealed, self._amended(), own)) == self._checked:
            return
        self._checked = inputs
        # A restored node without a policy must not displace the note from which it can get one.
        if not digests:
            return
        since_ms = -1 if own is None else own.note.changed_ms
        note = self._present(device, digests)
        if since_ms < LATEST_NOTE_MS and (own is None or replace(own.note, changed_ms=0) != note):
            # A policy from a backup keeps its date, so that it displaces no later note that a peer still has.
            is_old = own is not None and self._is_from_backup and _digests_in(own.note) == digests
            changed_ms = max(0 if is_old else turn.now.wall_ms, since_ms + 1)
            dated = replace(note, changed_ms=min(changed_ms, LATEST_NOTE_MS))
            self._publish(Noted(sign_note(dated, self._identity, self._roster.cluster_id), dated), turn)
        elif own is not None and not self._board.of_kind(StatementKind.NOTE, self._identity.public):
            self._publish(own, turn)

    def _publish(self, noted: Noted, turn: Turn) -> None:
        me = self._identity.public
        self._board.sign(turn, StatementKind.NOTE, me, noted.signed, signed_ms=noted.note.changed_ms)

    def _present(self, device: Device, digests: Mapping[bytes, bytes]) -> DeviceNote:
        """Return the undated note that is true now, without what would make it invalid or too large."""
        profile = self._profiles.profile_for(NO_WALLET)
        note = DeviceNote(
            changed_ms=0,
            name=self._roster.name_of(self._identity.public),
            device=device,
            policy=None if profile is None else noted_policy(profile),
            own_policies=tuple(sorted(pair for pair in digests.items() if pair[0] != NO_WALLET)),
            settings=self._settings.sealed,
            release=RELEASE if device is Device.AIR_GAPPED else UNNUMBERED,
            amended=self._amended(),
        )
        for smaller in _ever_smaller(note):
            with suppress(ValueError):
                body = encode(replace(smaller, changed_ms=LATEST_NOTE_MS))
                decode(body, DeviceNote)
                if len(body) <= MAX_NOTE_BYTES:
                    return smaller
        return replace(note, policy=None, own_policies=(), settings=b"")


def _digests_in(note: DeviceNote) -> dict[bytes, bytes]:
    return dict(note.own_policies) | ({} if note.policy is None else {NO_WALLET: note.policy.digest})


def _ever_smaller(note: DeviceNote) -> Iterator[DeviceNote]:
    yield note
    without_payees = replace(note, policy=note.policy and replace(note.policy, payees=None))
    yield without_payees
    yield replace(without_payees, settings=b"")
