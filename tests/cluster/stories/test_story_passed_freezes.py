"""A running freeze reaches a node that joined later or lost its records, and warns an air-gapped signer's owner."""

from __future__ import annotations

import pytest
from worlds.air_gapped import SafeWorld
from worlds.evil import EvilCoordinator
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.values import replace

from cluster.protocol.messages.changes.freezes import FREEZE_LIFE_MS, FreezeRequest, RunningFreezes
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Kind
from cluster.signer.node.owner_commands import Freeze, Thaw


def made():
    world = NodeWorld(OPEN, people={"eva": ("security",)})
    return world, world.make_wallet()


def freeze(world, wallet, issuer):
    if issuer != "eva":
        world.answer(issuer, Freeze(wallet.wallet_id, everywhere_ms=3 * DAY_MS))
    else:
        person = world.person("eva")
        world.perform("eva", person.look(set(), world.now, world.entropy()))
        assert world.run(lambda: wallet.wallet_id in person.wallets)
        world.perform(
            "eva", person.freeze(person.wallets[wallet.wallet_id], 3 * DAY_MS, world.now, world.entropy())[1]
        )
    world.run(ms=6_000)
    if issuer == "eva":
        world.stop("eva")


def left_ms(world, wallet, node):
    judge = world.watch.judges[node]
    return max(
        (hold.left_ms(judge.budget_time(world.now)) for hold in judge.holds.of(wallet.wallet_id)), default=0
    )


def signed(world, wallet, issuer, *, ago_ms, wanted_ms=3 * DAY_MS, label=b"1"):
    signer = MessageSigner(world.seats[issuer].identity, world.roster.cluster_id, b"evil" * 4)
    expires_at_ms = world.now.wall_ms - ago_ms + FREEZE_LIFE_MS
    body = FreezeRequest(label * 32, wanted_ms)
    return signer.send(
        Kind.FREEZE, world.key("coord"), body, wallet_id=wallet.wallet_id, expires_at_ms=expires_at_ms
    )


def passes(world, *freezes):
    world.evil = getattr(world, "evil", None) or EvilCoordinator(world)
    world.evil.tell("node2", Kind.RUNNING_FREEZES, RunningFreezes(freezes))


@pytest.mark.parametrize("issuer", ["eva", "node0", "node2"])
def test_a_restored_node_is_frozen_for_the_rest_of_the_time(issuer):
    world, wallet = made()
    before = list(world.seats["node2"].disk)
    freeze(world, wallet, issuer)
    world.stop("node2")
    world.restart("coord")
    world.wait(DAY_MS)
    world.seats["node2"].disk = before
    world.restart("node2")
    world.settle(20_000)
    assert f"{issuer} froze it" in world.watch.judges["node2"].frozen(wallet.wallet_id)
    assert 2 * DAY_MS - HOUR_MS < left_ms(world, wallet, "node2") < 2 * DAY_MS + 3 * HOUR_MS
    world.wait(2 * DAY_MS + 3 * HOUR_MS)
    if issuer == "node2":  # its own freeze has come back too, and has no end
        world.answer("node2", Thaw(wallet.wallet_id))
    assert not world.watch.judges["node2"].frozen(wallet.wallet_id)


def test_the_issuer_alone_can_tell_a_restored_node_and_is_not_frozen_by_its_own_word():
    world, wallet = made()
    before = list(world.seats["node2"].disk)
    freeze(world, wallet, "node0")
    world.answer("node0", Thaw(wallet.wallet_id))
    world.stop("node1")
    world.stop("node2")
    world.restart("coord")
    world.wait(DAY_MS)
    world.seats["node2"].disk = before
    world.restart("node2")
    world.settle(20_000)
    assert left_ms(world, wallet, "node2") > DAY_MS
    assert not world.watch.judges["node0"].frozen(wallet.wallet_id)


def test_a_newcomer_stores_an_approvers_freeze_together_with_the_wallet():
    world, wallet = made()
    change_id = world.propose_members("node0", world.node_edits("node0", world.new_node("shop")))
    world.vote(change_id, "node1", "node2")
    world.wait(2 * DAY_MS)
    world.settle(12_000)  # the old holders deal
    freeze(world, wallet, "eva")
    world.restart("coord")
    world.wait(DAY_MS)
    world.admit_node("shop", OPEN)
    world.settle(20_000)
    assert wallet.wallet_id in world.node("shop").keygen.wallets
    assert "eva froze it" in world.watch.judges["shop"].frozen(wallet.wallet_id)


def test_the_receivers_policy_caps_the_length_that_counts_from_the_signature():
    world, wallet = made()
    passes(world, signed(world, wallet, "eva", ago_ms=DAY_MS, wanted_ms=300 * DAY_MS))
    assert left_ms(world, wallet, "node2") == pytest.approx(2 * DAY_MS + HOUR_MS, abs=10_000)


@pytest.mark.parametrize("fault", ["ended", "ended by the cap", "signed for later", "forged", "a client's"])
def test_a_freeze_that_does_not_run_is_ignored_and_uses_up_nothing(fault):
    world, wallet = made()
    word = {
        "ended": signed(world, wallet, "eva", ago_ms=3 * HOUR_MS, wanted_ms=HOUR_MS),
        "ended by the cap": signed(world, wallet, "eva", ago_ms=4 * DAY_MS, wanted_ms=300 * DAY_MS),
        "signed for later": signed(world, wallet, "eva", ago_ms=-DAY_MS),
        "forged": replace(signed(world, wallet, "eva", ago_ms=0), signature=bytes(64)),
        "a client's": signed(world, wallet, "client", ago_ms=0),
    }[fault]
    passes(world, word)
    assert not world.watch.judges["node2"].holds.of(wallet.wallet_id)
    passes(world, signed(world, wallet, "eva", ago_ms=0, label=b"2"))
    assert left_ms(world, wallet, "node2") == pytest.approx(3 * DAY_MS, abs=10_000)


def test_an_issuer_still_freezes_once_in_thirty_days_counted_from_its_signature():
    world, wallet = made()
    passes(world, signed(world, wallet, "eva", ago_ms=2 * DAY_MS))
    world.wait(27 * DAY_MS)
    passes(world, signed(world, wallet, "eva", ago_ms=0, label=b"2"))
    assert not left_ms(world, wallet, "node2")
    world.wait(DAY_MS + HOUR_MS)
    passes(world, signed(world, wallet, "eva", ago_ms=0, label=b"3"))
    assert left_ms(world, wallet, "node2")


def test_a_freeze_that_was_signed_too_early_cannot_be_held_back_until_the_thirty_days_end():
    world, wallet = made()
    passes(world, signed(world, wallet, "eva", ago_ms=0))
    world.wait(29 * DAY_MS)
    early = signed(world, wallet, "eva", ago_ms=0, label=b"2")
    passes(world, early)
    world.wait(DAY_MS + 2 * HOUR_MS)
    passes(world, early)
    assert not left_ms(world, wallet, "node2")
    passes(world, signed(world, wallet, "eva", ago_ms=0, label=b"3"))
    assert left_ms(world, wallet, "node2") == pytest.approx(3 * DAY_MS, abs=10_000)


def test_an_air_gapped_signer_warns_its_owner_and_is_not_frozen():
    world = SafeWorld().with_wallet()
    wallet_id = next(iter(world.node("node0").keygen.wallets))
    world.answer("node0", Freeze(wallet_id, everywhere_ms=3 * DAY_MS))
    world.run(ms=6_000)
    screen = world.keepers["node2"].screen
    world.visit(world.export(None, "node2"))
    assert sum("WARNING: node0 froze wallet" in line for line in screen) == 1
    assert not any("invalid" in line for line in screen)
    assert not world.premises("node2").judge.frozen(wallet_id)
    screen.clear()
    world.later(3 * DAY_MS + 2 * HOUR_MS)
    world.visit(world.export(None, "node2"))
    assert not any("froze" in line for line in screen)
