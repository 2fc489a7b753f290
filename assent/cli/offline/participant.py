"""A device without network at the meeting: one step for each bundle, with all that it has said on its disk."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

import click
from msgspec import Struct
from msgspec.structs import replace

from assent._device.joining.device import Device
from assent._device.joining.progress import Progress, keep
from assent._device.joining.ready import ready_profiles
from assent.cli.call import NETWORKS, Call
from assent.cli.joining.commands import (
    alone,
    asked_name,
    device_here,
    device_name,
    need_terminal,
    on_paper,
    place_here,
)
from assent.cli.joining.screen import owner_agrees
from cluster.errors import ConfigError, StateError, UsageError
from cluster.joining.messages import Heard
from cluster.joining.participant import NameTaken, PairingOver, Participant
from cluster.joining.progress import OFTEN
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32
from cluster.node.vault import Vault
from cluster.offline.envelope import ServerEnvelope
from cluster.settings.files import profile_of_text
from cluster.storage.datadir import DataDir
from cluster.storage.files import read_private, write_private
from policy.linting.offline import offline


class _Seated(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """The sealed opening, and the table's word with the one plan for which it may leave."""

    meeting: Bytes32
    sealed: bytes
    heard: bytes = b""


def participant_file(datadir: DataDir) -> Path:
    """Where that is kept."""
    return datadir.path / "joining-seat"


def take_part(call: Call, table: ServerEnvelope, kdf_memory: int | None) -> tuple[str, bytes]:
    """Make the device if it is new, and go one step on; its name, and what it says to the table."""
    need_terminal()
    try:
        heard = decode(table.heard, Heard)
    except ValueError:
        raise UsageError("this bundle was altered, or is of another version of Assent") from None
    if heard.network not in NETWORKS or call.network not in {None, heard.network}:
        raise ConfigError(f"the wallet there is on {heard.network}")
    if heard.network == "mainnet":
        raise ConfigError("mainnet means real money, and this is young: take signet, testnet4 or regtest")
    place = place_here(call, heard.network)
    click.get_current_context().with_resource(alone(place, "join"))
    name = device_name(place, "" if "offline" in heard.names else "offline")
    device, progress = device_here(call, place, "node", name, kdf_memory)
    keys = device.seed.keys(place.network)
    sitting = _Sitting(
        call, device, on_paper(call, device, progress), Vault(keys.secrets, keys.sealing_key()), table
    )
    said = sitting.step().send()
    return device.name, said


@dataclass(slots=True)
class _Sitting:
    call: Call
    device: Device
    progress: Progress
    vault: Vault
    table: ServerEnvelope

    def step(self) -> Participant:
        seated = self._seated()
        seat = self._seat(seated)
        try:
            seat.receive(self.table.heard)
        except NameTaken as taken:
            if seat.read is not None:
                raise
            if self.device.name in taken.names:
                self.call.output.talk(f"{taken}, and write it on the paper; the 24 words stay good")
                self.device.rename(asked_name(""))
            seat = self._seat(seated)
        except PairingOver:
            seat = self._seat(self._anew()) if seated.heard else seat
        if seat.read is not None and not seated.heard:
            self._pin(seat, seated)
        elif seat.words is not None:
            self._compare(seat)
        if seat.read is not None and seat.yes and not seat.missing:
            self.device.accept(seat.read)
            self._keep(accepted=True)
        seat.kept = self.progress.accepted
        if not seat.refuses:
            done = 1 + (seat.read is not None) + bool(seat.yes) + seat.kept
            self.call.output.talk(f"step {done} of 4 of the meeting is done here; the first device is next")
        return seat

    def _seated(self) -> _Seated:
        file = participant_file(self.device.datadir)
        try:
            seated = decode(read_private(file), _Seated) if file.exists() else None
        except ValueError as error:
            raise StateError(f"{file}: makes no sense ({error})") from None
        return seated if seated is not None and seated.meeting == self.table.meeting else self._anew()

    def _anew(self) -> _Seated:
        """Another opening: one that has left for a plan serves no other."""
        if self.progress.accepted:
            raise UsageError("this device has joined already, and this bundle is of another meeting")
        self._keep(agreed=None)
        seated = _Seated(
            self.table.meeting, self.vault.seal(self.table.meeting, os.urandom(32), os.urandom(32))
        )
        write_private(participant_file(self.device.datadir), encode(seated))
        return seated

    def _seat(self, seated: _Seated) -> Participant:
        seat = Participant(
            seated.meeting, self.device.me, profile_of_text, self.vault.unseal(seated.meeting, seated.sealed)
        )
        if seated.heard:
            seat.receive(seated.heard)
        seat.yes = b"" if self.progress.agreed is None else self.progress.agreed.yes
        return seat

    def _pin(self, seat: Participant, seated: _Seated) -> None:
        """Before the opening leaves: a table that knew it could else try plans until the words fit."""
        assert seat.read is not None
        if any(offline(seat.read.profiles[seat.read.place])):
            raise ConfigError(
                "the policy that this device would get needs a clock: begin anew at the first device, with "
                f"`assent start --offline {self.device.name}`"
            )
        if self.progress.unanswered >= OFTEN:
            self.call.output.talk(
                "several meetings ended before the words: the first device may be trying until they fit"
            )
        self._keep(unanswered=self.progress.unanswered + 1)
        write_private(participant_file(self.device.datadir), encode(replace(seated, heard=self.table.heard)))

    def _compare(self, seat: Participant) -> None:
        if seat.yes:
            if seat.missing:
                self.call.output.talk(f"the two words that only this device shows: {' '.join(seat.own)}")
        elif owner_agrees(self.call, seat, ready_profiles()):
            self._keep(agreed=seat.agree(), unanswered=0)
        else:
            seat.refuses = True
            self.call.output.talk(
                "not agreed: no wallet is made. Say no on the other devices too, and begin anew"
            )

    def _keep(self, **changes: object) -> None:
        self.progress = replace(self.progress, **changes)
        keep(self.device.datadir, "node", self.progress)
