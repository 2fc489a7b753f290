"""Attacks on wallet creation that give two wallets one key, so that the laxer policy controls both."""

from __future__ import annotations

import pytest
from worlds.evil import EvilCoordinator
from worlds.wire import Envelope
from worlds.world import World

from cluster.protocol.messages.codec import encode, open_message
from cluster.protocol.messages.kinds import KeygenCertificate, KeygenFault, KeygenMessage, KeygenStart, Kind
from cluster.protocol.records.journal import KeygenSecond
from cluster.protocol.records.table import read
from cluster.protocol.roster.roster import digest
from cluster.signer.node.owner_commands import Answer


def test_two_wallets_of_one_index_never_share_a_key() -> None:
    """Both proposed before either is made: the coordinator then gives the second wallet the first one's key."""
    world = World(2, 3)
    hot, vault = world.charter(0, "hot"), world.charter(0, "vault")
    assert hot.members == vault.members
    vault_id = digest(encode(vault))
    public = world.seats["coord"].identity.public

    def keep_back(envelope: Envelope) -> list[Envelope]:
        """Drop the certificates of the second wallet."""
        if envelope.sender == "coord":
            header = open_message(envelope.letter, envelope.signature, public).header
            if (header.kind, header.request_id) == (Kind.KEYGEN_CERTIFICATE, vault_id):
                return []
        return [envelope]

    world.hook = keep_back
    for charter in (hot, vault):
        world.propose(charter)
    subjects = (digest(encode(hot)), vault_id)
    assert world.run(lambda: all(world.node(n).plan(s) for n in world.node_names for s in subjects))
    for name in world.node_names:
        for subject in subjects:
            world.answer(name, Answer(subject, True))
    world.run(ms=20_000)
    made = world.node("node0").keygen.wallets[hot.wallet_id]

    evil = EvilCoordinator(world)
    for name in world.node_names:
        evil.tell(
            name,
            Kind.KEYGEN_CERTIFICATE,
            KeygenCertificate(b"", made.recovery_data),
            wallet_id=vault.wallet_id,
            request_id=vault_id,
            session_id=b"\x05" * 32,
        )
        assert set(world.node(name).keygen.wallets) == {hot.wallet_id}
        seconds = [read(record) for record in world.seats[name].disk]
        assert sum(isinstance(entry, KeygenSecond) for entry in seconds) == 1


@pytest.mark.parametrize("size", [0, 31, 64, 32 * 4, 32 * 200, 64 * 1024])
def test_what_all_are_said_to_have_computed_is_as_long_as_they_are_many(
    monkeypatch: pytest.MonkeyPatch, size: int
) -> None:
    """A malicious coordinator must not make a node name 2,000 culprits and crash on its own oversized message."""
    monkeypatch.setattr(World, "scheme", "musig2")
    world = World(2, 3)
    charter = world.charter()
    view = world.propose(charter)
    evil = EvilCoordinator(world)
    consents = tuple(evil.consent(name, charter, view.request) for name in world.node_names)
    ids = {"wallet_id": charter.wallet_id, "request_id": digest(encode(charter)), "session_id": b"\x05" * 32}
    evil.tell("node0", Kind.KEYGEN_START, KeygenStart(consents), **ids)
    [fault] = evil.tell("node0", Kind.KEYGEN_COORDINATOR1, KeygenMessage(bytes(size)), **ids)
    assert fault.body == KeygenFault("keygen-descriptor-or-coordinator", ())
    plan = world.node("node0").plan(ids["request_id"])
    assert plan is not None
    assert plan.stage == "failed"
