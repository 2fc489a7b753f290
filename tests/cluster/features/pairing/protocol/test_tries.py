"""When key generation fails for an agreed wallet, the next attempt is deterministic and every node joins it."""

from __future__ import annotations

from itertools import pairwise

from msgspec.structs import replace
from worlds.world import World

from cluster.features.pairing.protocol.retries import MAX_ATTEMPTS, tries
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest
from cluster.signer.node.owner_commands import Answer, BackupShown


def test_each_try_is_the_same_wallet_with_other_keys() -> None:
    world = World()
    first = world.charter()
    found = tries(first, world.roster)
    assert len(found) == MAX_ATTEMPTS
    assert list(found) == [digest(encode(charter)) for charter in found.values()]
    assert next(iter(found.values())) == first
    for before, after in pairwise(found.values()):
        assert (
            replace(after, wallet_id=before.wallet_id, index=before.index, members=before.members) == before
        )
        keys = [{member.host_pubkey for member in charter.members} for charter in (before, after)]
        assert not keys[0] & keys[1]
    assert tries(first, world.roster) == found


def test_after_a_key_generation_that_ended_half_way_the_next_try_makes_the_wallet() -> None:
    world = World()
    subjects, (first, second, *_) = zip(*tries(world.charter(), world.roster).items(), strict=True)
    view = world.propose(first)
    assert world.run(lambda: all(world.node(name).plan(subjects[0]) for name in world.node_names))
    for name in world.node_names[1:]:
        world.answer(name, Answer(subjects[0], True))
    world.advance(25 * 3_600_000)
    assert world.run(lambda: view.state == "failed")
    again = world.propose(second)
    assert world.run(lambda: all(world.node(name).plan(subjects[1]) for name in world.node_names))
    for name in world.node_names:
        world.answer(name, Answer(subjects[1], True))
    wallets = [world.node(name).keygen.wallets for name in world.node_names]
    assert world.run(lambda: all(second.wallet_id in found for found in wallets))
    for name in world.node_names:
        wallet = world.node(name).keygen.wallets[second.wallet_id]
        world.answer(name, BackupShown(second.wallet_id, wallet.acknowledgement))
    assert world.run(lambda: again.wallet is not None)
