# tier: all
"""With malicious members or coordinators, key generation names a culprit, stays undecided or finishes. It never
raises.
"""

from __future__ import annotations

from collections.abc import Iterable

import pytest
from hypothesis import given
from hypothesis import strategies as st
from msgspec import msgpack
from worlds.evil import resigned
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import encode, open_message
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import ComplaintRecord, KeygenSecond, WalletRecord
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import digest
from cluster.signer.node.node import Node
from cluster.signer.node.owner_commands import Answer, BackupShown

FIELDS = {
    Kind.KEYGEN_MESSAGE1: ("message",),
    Kind.KEYGEN_COORDINATOR1: ("message",),
    Kind.KEYGEN_MESSAGE2: ("message",),
    Kind.KEYGEN_INVESTIGATION: ("message",),
    Kind.KEYGEN_CERTIFICATE: ("message", "recovery_data"),
    Kind.KEYGEN_FINAL: ("recovery_data",),
}


def bent(data: st.DataObject, value: bytes) -> bytes:
    """Mutate bytes by changing one, swapping some, truncating or extending."""
    how = data.draw(st.sampled_from(["flip", "flip", "flip", "swap", "cut", "grow", "empty", "zero"]))
    if not value or how == "empty":
        return b"" if value else b"\x00"
    at = data.draw(st.integers(0, len(value) - 1))
    if how == "flip":
        return value[:at] + bytes([value[at] ^ data.draw(st.integers(1, 255))]) + value[at + 1 :]
    if how == "swap":
        return value[33:66] + value[:33] + value[66:]
    if how == "zero":
        return bytes(len(value))
    return value[:at] if how == "cut" else value + b"\x00" * data.draw(st.integers(1, 40))


def everybody_willing(world: World, subject: bytes) -> None:
    for name in world.node_names:
        node = world.seats[name].machine
        assert isinstance(node, Node)
        plan = node.plan(subject)
        if plan is not None and plan.stage == "proposed":
            world.answer(name, Answer(subject, True))
        elif plan is not None and plan.stage == "made":
            wallet = node.keygen.wallets[plan.charter.wallet_id]
            world.answer(name, BackupShown(plan.charter.wallet_id, wallet.acknowledgement))


def played(world: World, ms: int) -> bytes:
    """Run a key generation in this world and return its subject."""
    charter = world.charter()
    view = world.propose(charter)
    subject = digest(encode(charter))

    def ended() -> bool:
        everybody_willing(world, subject)
        return view.wallet is not None or view.state == "failed"

    world.run(ended, ms=ms)
    return subject


def nothing_contradicts(world: World, subject: bytes) -> None:
    """Check that all copies of the wallet match, no second-round message was replaced, and every disk still loads."""
    made: dict[bytes, str] = {}
    for name in world.node_names:
        node = world.node(name)
        made |= {wallet.key.wallet_key.key.public_key: name for wallet in node.keygen.wallets.values()}
        entries = [read(record) for record in world.seats[name].disk]
        assert sum(isinstance(entry, KeygenSecond) for entry in entries) <= 1
        assert sum(isinstance(entry, WalletRecord) for entry in entries) <= 1
    assert len(made) <= 1
    for name in (*world.node_names, "coord"):
        world.stop(name)
        world.restart(name)


@given(
    data=st.data(), liar=st.sampled_from(["coord", "node0", "node2"]), kind=st.sampled_from(sorted(FIELDS))
)
def test_one_liar_in_a_ceremony(data: st.DataObject, liar: str, kind: Kind) -> None:
    """One kind of message is mutated, once or always, for one recipient or for all."""
    world = World()
    always = data.draw(st.booleans())
    only_to = data.draw(st.sampled_from(["", "node0", "node1", "coord"]))
    told: list[bool] = []

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        hit = envelope.sender == liar and envelope.kind is kind and only_to in {"", envelope.addressee}
        if not hit or (told and not always):
            return [envelope]
        told.append(True)
        name = data.draw(st.sampled_from(FIELDS[kind]))
        public = world.seats[liar].identity.public
        body = open_message(envelope.letter, envelope.signature, public).body
        return [resigned(world, envelope, **{name: bent(data, getattr(body, name))})]

    world.hook = hook
    subject = played(world, 12_000)
    nothing_contradicts(world, subject)
    about = {
        entry.about
        for record in world.seats["coord"].disk
        if isinstance(entry := read(record), ComplaintRecord) and entry.code.startswith("keygen-")
    }
    # Messages altered after the coordinator stored them leave no evidence in its records.
    assert liar == "coord" or about <= {world.seats[liar].identity.public}


@pytest.mark.frost_only(reason="a MuSig2 wallet has nothing that another session could differ in")
@given(seed=st.integers(0, 2**32))
def test_a_first_coordinator_message_that_differs_between_members_makes_no_wallet(seed: int) -> None:
    """Equivocation in ChillDKG: members that saw different messages sign different transcripts, so no
    certificate completes.
    """
    world = World(seed=seed)
    other = World(seed=seed + 1)
    foreign: list[bytes] = []

    def record(envelope: Envelope) -> Iterable[Envelope]:
        if envelope.kind is Kind.KEYGEN_COORDINATOR1:
            foreign.append(envelope.letter)
        return [envelope]

    other.hook = record
    other.make_wallet()

    def hook(envelope: Envelope) -> Iterable[Envelope]:
        if envelope.kind is Kind.KEYGEN_COORDINATOR1 and envelope.addressee == "node1":
            return [resigned(world, envelope, message=msgpack.decode(foreign[0])[1][0])]
        return [envelope]

    world.hook = hook
    subject = played(world, 8_000)
    assert not any(world.node(name).keygen.wallets for name in world.node_names)
    nothing_contradicts(world, subject)
