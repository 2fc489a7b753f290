"""A freeze that names no wallet: what it covers, what it uses up, and that the coins can still be saved."""

import pytest
from worlds.air_gapped import SafeWorld
from worlds.evil import EvilCoordinator
from worlds.members import DAY_MS, HOUR_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import RESCUE, STRANGER, payment, sweep

from cluster.protocol.messages.changes.freezes import (
    FREEZE_LIFE_MS,
    FreezeRelay,
    FreezeRequest,
    RunningFreezes,
)
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Answer, Freeze, NothingToAnswer, Thaw

POLICY = FRIENDS + f'rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n'


def made():
    world = PolicedWorld(POLICY, people={"eva": ("security",)})
    return world, world.make_wallet()


def freeze_all(world, issuer, ms=3 * DAY_MS):
    if issuer == "eva":
        world.perform("eva", world.person("eva").freeze(None, ms, world.now, world.entropy())[1])
    else:
        world.answer(issuer, Freeze(NO_WALLET, everywhere_ms=ms))
    world.run(ms=1_000)


def frozen(world, wallet):
    return {name for name in world.node_names if world.watch.judges[name].frozen(wallet.wallet_id)}


def wait(world, ms):
    world.advance(ms)
    world.run(ms=1_000)


def signed(world, wallet_id, label, ms=3 * DAY_MS, ago_ms=0):
    signer = MessageSigner(world.seats["eva"].identity, world.roster.cluster_id, b"evil" * 4)
    expires_at_ms = world.now.wall_ms - ago_ms + FREEZE_LIFE_MS
    coordinator, body = world.seats["coord"].identity.public, FreezeRequest(label * 32, ms)
    return signer.send(Kind.FREEZE, coordinator, body, wallet_id=wallet_id, expires_at_ms=expires_at_ms)


def relay(evil, word, *wallets):
    """Return node1's code and hours for each wallet."""
    replies = evil.tell("node1", Kind.FREEZE_RELAY, FreezeRelay(int(Kind.FREEZE), word))
    [receipt] = (reply.body for reply in replies if reply.header.kind is Kind.FREEZE_RECEIPT)
    results = (receipt.about(wallet.wallet_id) for wallet in wallets)
    return [(result.code, round(result.left_ms / HOUR_MS)) for result in results]


@pytest.mark.parametrize("issuer", ["eva", "node0"])
def test_it_covers_a_later_wallet_for_the_rest_of_its_time_and_a_rescue_goes_on(issuer):
    world, wallet = made()
    freeze_all(world, issuer)
    wait(world, DAY_MS)
    for name in world.node_names:
        world.restart(name)
    world.run(ms=6_000)
    successor = world.make_wallet(1, "successor")
    assert frozen(world, wallet) == frozen(world, successor) == set(world.node_names)
    refused, rescue = (
        world.request(successor, payment(successor, script=STRANGER)),
        world.request(wallet, sweep(wallet, RESCUE)),
    )
    assert world.run(lambda: refused.state == "refused")
    for name in ("node0", "node1"):
        world.answer(name, Answer(rescue.subject.request_id, True))
    assert world.run(lambda: rescue.final is not None)
    if issuer == "node0":
        world.answer("node0", Thaw(wallet.wallet_id))
    wait(world, 2 * DAY_MS + 2 * HOUR_MS)
    assert not frozen(world, wallet) | frozen(world, successor) | frozen(world, world.make_wallet(2, "third"))
    view = world.request(successor, payment(successor, script=STRANGER, label="later"))
    assert world.run(lambda: view.final is not None)


def test_each_wallet_has_its_own_limit_and_its_own_thirty_days():
    world, vault = made()
    shop, spent = world.make_wallet(1, "shop"), world.make_wallet(2, "spent")
    policy = POLICY + "freeze: {by_others_up_to: 10d}\n"
    world.perform("node1", world.propose_policy("node1", policy, shop.wallet_id))
    evil = EvilCoordinator(world)
    assert relay(evil, signed(world, spent.wallet_id, b"1", HOUR_MS), spent) == [("frozen", 1)]
    wait(world, 29 * DAY_MS)
    word = signed(world, NO_WALLET, b"2", 20 * DAY_MS)
    assert relay(evil, word, vault, shop, spent) == [("frozen", 72), ("frozen", 240), ("freeze-spent", 0)]
    wait(world, 2 * DAY_MS)
    assert relay(evil, word, vault, shop, spent) == [("frozen", 24), ("frozen", 192), ("freeze-spent", 0)]


def test_it_uses_up_the_thirty_days_for_every_wallet_also_a_later_one():
    world, vault = made()
    freeze_all(world, "eva", HOUR_MS)
    freeze_all(world, "node0", HOUR_MS)
    wait(world, 29 * DAY_MS)
    later = world.make_wallet(1, "later")
    for wallet_id in (later.wallet_id, vault.wallet_id):
        with pytest.raises(NothingToAnswer):
            world.answer("node0", Freeze(wallet_id, everywhere_ms=HOUR_MS))
    evil = EvilCoordinator(world)
    for wallet_id in (later.wallet_id, NO_WALLET):
        assert relay(evil, signed(world, wallet_id, b"2"), later) == [("freeze-spent", 0)]
    wait(world, DAY_MS + HOUR_MS)
    assert relay(evil, signed(world, NO_WALLET, b"3"), vault, later) == [("frozen", 72)] * 2


def test_one_that_can_freeze_no_wallet_does_not_postpone_the_next():
    world, wallet = made()
    world.answer("node0", Freeze(wallet.wallet_id, everywhere_ms=HOUR_MS))
    world.run(ms=1_000)
    wait(world, 20 * DAY_MS)
    freeze_all(world, "node0")
    assert frozen(world, wallet) == {"node0"}
    wait(world, 11 * DAY_MS)
    freeze_all(world, "node0")
    assert frozen(world, wallet) == set(world.node_names)


def test_a_passed_one_is_capped_and_does_not_shut_out_an_earlier_freeze_of_one_wallet():
    world, vault = made()
    shop, evil = world.make_wallet(1, "shop"), EvilCoordinator(world)
    ended = signed(world, NO_WALLET, b"0", 30 * DAY_MS, ago_ms=4 * DAY_MS)
    words = signed(world, NO_WALLET, b"2", HOUR_MS), signed(world, vault.wallet_id, b"1", ago_ms=DAY_MS)
    evil.tell("node1", Kind.RUNNING_FREEZES, RunningFreezes((ended, *words)))
    assert relay(evil, words[0], vault, shop) == [("freeze-spent", 49), ("frozen", 1)]


@pytest.mark.parametrize("issuer", ["eva", "node0", "node2"])
def test_a_restored_node_gets_it_from_the_others(issuer):
    world = NodeWorld(OPEN, people={"eva": ("security",)})
    wallet, before = world.make_wallet(), list(world.seats["node2"].disk)
    freeze_all(world, issuer)
    world.stop("eva")
    world.stop("node2")
    world.restart("coord")
    world.wait(DAY_MS)
    world.seats["node2"].disk = before
    world.restart("node2")
    world.settle(20_000)
    assert "node2" in frozen(world, wallet)
    world.wait(2 * DAY_MS + 3 * HOUR_MS)
    if issuer == "node2":  # its own freeze has come back too, and has no end
        world.answer("node2", Thaw(wallet.wallet_id))
    assert "node2" not in frozen(world, wallet)


def test_a_newcomer_stores_it_together_with_the_wallet():
    world = NodeWorld(OPEN, people={"eva": ("security",)})
    wallet = world.make_wallet()
    change_id = world.propose_members("node0", world.node_edits("node0", world.new_node("shop")))
    world.vote(change_id, "node1", "node2")
    world.wait(2 * DAY_MS)
    world.settle(12_000)  # the old holders deal
    freeze_all(world, "eva")
    world.stop("eva")
    world.wait(DAY_MS)
    world.admit_node("shop", OPEN)
    world.settle(20_000)
    assert "eva froze it" in world.watch.judges["shop"].frozen(wallet.wallet_id)


def test_an_air_gapped_signer_warns_of_it():
    world = SafeWorld().with_wallet()
    freeze_all(world, "node0")
    world.run(ms=6_000)
    world.visit(world.export(None, "node2"))
    assert sum("WARNING: node0 froze wallet" in line for line in world.keepers["node2"].screen) == 1
