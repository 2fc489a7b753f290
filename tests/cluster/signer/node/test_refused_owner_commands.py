"""A node refuses an owner's command that is late, too large or about nothing, and stores nothing of it."""

import pytest
from worlds.changing import WITH_NODES, ChangingWorld
from worlds.paying_members import Payers
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import STRANGER, payment
from worlds.suppliers import address

from cluster.protocol.messages.changes.policies import MAX_TEXT_BYTES
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import (
    AddressesUsed,
    Answer,
    NothingToAnswer,
    PolicyProposed,
    QuarantineEnded,
    Thaw,
)

OTHER_ID = b"\x07" * 32
OVERLAY = "schema: 1\nname: over\nnetwork: regtest\nextends: friends\n"
PADDING = ("#" + "é" * 63 + "\n") * (MAX_TEXT_BYTES // 128)  # too many bytes, but not too many characters


def assert_refused(world, command, reason, node="node0"):
    disk = list(world.seats[node].disk)
    with pytest.raises(NothingToAnswer, match=reason):
        world.answer(node, command)
    assert world.seats[node].disk == disk


@pytest.fixture(scope="module")
def world():
    world = PolicedWorld(FRIENDS)
    world.make_wallet()
    return world


@pytest.mark.parametrize(
    ("command", "reason"),
    [
        (Thaw(NO_WALLET), "not frozen"),
        (AddressesUsed(OTHER_ID, 1, 1), "no such wallet"),
        (QuarantineEnded(OTHER_ID), "not marked as untrusted"),
        (PolicyProposed(FRIENDS + PADDING), "larger than 256 KiB"),
        (PolicyProposed(OVERLAY, base=FRIENDS + PADDING), "larger than 256 KiB"),
    ],
)
def test_a_command_about_nothing_or_beyond_a_limit_is_refused(world, command, reason):
    assert_refused(world, command, reason)


def test_an_expired_request_takes_no_approval_even_before_its_timer_has_run():
    world = PolicedWorld(FRIENDS.replace("then: approve", "then: ask"))
    wallet = world.make_wallet()
    request_id = world.request(wallet, payment(wallet, script=STRANGER)).subject.request_id
    assert world.run(lambda: world.node("node0").ticket(request_id))
    world.advance(world.node("node0").ticket(request_id).expires_at_ms - world.now.wall_ms + 1)
    assert_refused(world, Answer(request_id, True), "has expired")


def test_an_approval_of_a_booked_payment_is_not_taken_for_a_rejection():
    payers = Payers()
    order, name = payers.order(), payers.members[0].name
    assert payers.tags(order, [0]) == {None}
    assert_refused(payers.nodes, Answer(order.payment.id, True), "is booked", name)
    assert payers.tags(order, [0]) == {None}
    payers.owners_say(order, yes=False, by=[0])
    assert payers.tags(order, [0]) != {None}


def test_a_consent_needs_the_owner_to_have_seen_every_new_destination():
    def listing(*items):
        policy = WITH_NODES.replace("anyone", "[staff]")
        return f"{policy}lists: {{staff: [{', '.join(items)}]}}\n"

    world = ChangingWorld(listing("own"))
    world.propose_policy("node0", listing("own", *map(address, range(1, 1_001))))
    world.run(ms=100)
    change_id = world.pending().terms.id
    assert_refused(world, Answer(change_id, True), "1_000 destinations", "node1")
    world.answer("node1", Answer(change_id, True, has_read_all=True))
    assert world.heard("node1").answered
