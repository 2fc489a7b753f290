"""Finds the commitments of ours that were both exited with and revoked.

The peer can take a whole channel if it holds the secret of a commitment that was published.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from cluster.features.audit.channels.log import Place
from cluster.features.audit.record_logs import RecordLog
from cluster.features.audit.report import Finding
from cluster.features.channels.host.records import Note, Stored
from cluster.protocol.records.channel.channels import ChannelHostRecord, ChannelTxRecord
from cluster.protocol.records.log import Body
from lightning.bolt3 import commitment
from lightning.bolt3.tx import Tx
from lightning.claim_fees import Held
from lightning.group import Group
from lightning.log.certificates import vouches
from lightning.log.state import Channel, OurCommitment, State
from lightning.log.steps import Certificate
from lightning.publishing import check_funding_spend
from lightning.values import Refusal, decode


class _Kept(Struct, frozen=True):
    """What the audit reads of a member's `channel-tx` record."""

    held: Held | None = None


class Exits:
    """The openings of exit locks, the signed commitments and the revocations of one wallet."""

    def __init__(self, chains: Iterable[RecordLog], wallet_id: bytes) -> None:
        self._openings: defaultdict[tuple[bytes, int, int, Group], dict[str, Place]] = defaultdict(dict)
        """By channel, commitment, exit lock and share epoch, the record of each member that opened the lock."""
        self._revoked: dict[bytes, int] = {}
        """By channel, the number of the newest commitment whose secret a certificate releases."""
        self._signed: defaultdict[bytes, dict[Tx, Place]] = defaultdict(dict)
        self._published: dict[tuple[bytes, int], Place] = {}
        for chain in chains:
            for entry in (entry for entry in chain.entries if entry.wallet_id == wallet_id):
                with suppress(ValueError, OverflowError):  # a malformed transaction proves no exit
                    for channel_id, tx in _commitments_in(entry.body):
                        self._signed[channel_id].setdefault(tx, Place(chain.name, chain.file, entry.height))

    def add_opening(self, group: Group, channel_id: bytes, ours: OurCommitment, place: Place) -> None:
        """Note that a member opened the exit lock of a commitment."""
        self._openings[channel_id, ours.number, ours.signers.exit_lock.number, group.bare][place.party] = (
            place
        )

    def add_state(self, group: Group, state: State, certificate: Certificate) -> None:
        """Note the revocations of a state whose certificate is verified."""
        for channel in state.channels:
            number = -1 if channel.revoked_lock is None else channel.revoked_lock.number
            if (
                len(channel.ours) == 2
                and not channel.must_close
                and vouches(certificate, channel.id) >= group.w
            ):
                number = channel.ours[0].number
            self._revoked[channel.id] = max(number, self._revoked.get(channel.id, -1))
            self._recognise(channel)

    def _recognise(self, channel: Channel) -> None:
        """Note the signed transactions that are live commitments of ours. The peer's are signed by both sides too."""
        signed, terms = self._signed.get(channel.id, {}), channel.terms
        for tx, place in list(signed.items()):
            number = None if terms is None else commitment.number_of(terms, tx)
            ours = tuple(each for each in channel.ours if each.number == number)
            if terms is not None and ours:
                with suppress(Refusal):
                    check_funding_spend(replace(channel, ours=ours), terms, tx)
                    self._published[channel.id, ours[0].number] = place
                    del signed[tx]

    def findings(self) -> Iterator[Finding]:
        """Yield each revoked commitment whose lock t members opened, or that a machine holds fully signed."""
        found = set()
        for (channel_id, number, _, group), openers in self._openings.items():
            if len(openers) >= group.t and number <= self._revoked.get(channel_id, -1):
                found.add((channel_id, number))
                text = f"opened the exit lock of {_name(channel_id, number)}, which is revoked"
                yield next(iter(openers.values()))._replace(party=" and ".join(openers)).finding(text)
        for (channel_id, number), place in self._published.items():
            if (channel_id, number) not in found and number <= self._revoked[channel_id]:
                text = f"completed {_name(channel_id, number)}, which is revoked"
                yield place._replace(party="the members").finding(text)


def _name(channel_id: bytes, number: int) -> str:
    return f"commitment {number} of channel {channel_id.hex()}"


def _commitments_in(body: Body) -> Iterator[tuple[bytes, Tx]]:
    match body:
        case ChannelTxRecord(payload=payload):
            held = decode(payload, _Kept).held
            if held is not None and held.kind is None:
                tx = Tx.parse(held.tx.to_bytes())
                yield from [(held.channel, tx)] if commitment.is_marked(tx) else ()
        case ChannelHostRecord(payload=payload) if b"exit_tx" in payload:
            if isinstance(note := decode(payload, Stored).item, Note) and note.exit_tx:
                yield note.channel, Tx.parse(note.exit_tx)
        case _:
            pass
