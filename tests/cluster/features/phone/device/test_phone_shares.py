"""A phone deals, certifies and acknowledges new shares, each time that its owner unlocks it."""

import pytest
from worlds.mainnet import Mainnet
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld
from worlds.pairings import raises_code
from worlds.seated_phone import SeatedPhone, rings

from cluster.errors import Refused
from cluster.features.phone.device.node import LENT_MS
from cluster.protocol.members.nodes import Exit


@pytest.fixture
def seated(monkeypatch):
    phones = []

    def seat(name="node1", t=2, n=3, kind=NodeWorld, **more):
        world = kind(OPEN, t, n, **more)
        phones.append(phone := SeatedPhone(world, name, monkeypatch))
        world.wallet = world.make_wallet()
        phone.open()
        return world, phone

    yield seat
    for phone in phones:
        phone.close()


def due(world, edits, *voters):
    """Propose a change at node0, and let its delay pass while the phone is closed."""
    change = world.propose_members("node0", edits)
    world.vote(change, *voters)
    world.stop("node1")
    world.wait(15 * DAY_MS)
    return change


def approves(phone, change):
    phone.asks("answer-members", id=change.hex(), yes=True, proven=True)


def attempt_at(world):
    [attempt] = world.roster_store("coord").dealings.attempts.values()
    return attempt


def test_one_approval_after_the_delay_signs_deals_and_certifies(seated):
    world, phone = seated()
    world.stop("node2")
    change = due(world, world.node_edits("node0", world.new_node("new2", replaces="node2"), node2=Exit.LOST))
    phone.open()
    assert not attempt_at(world).is_linked and world.key("node1") not in attempt_at(world).dealt()
    approves(phone, change)
    unlocks = phone.unlocks
    world.settle(6_000)
    assert list(attempt_at(world).certificates()) == [world.key("node0"), world.key("node1")]
    assert not phone.is_unlocked, "the share stays unlocked for nothing"

    world.admit_node("new2", OPEN)
    world.settle(12_000)
    assert world.is_final("node0", world.wallet) and phone.unlocks == unlocks
    assert phone.signs_with(world.wallet, "node0") == {"node1", "new2"}


def test_a_phone_that_was_away_is_notified_and_receives_its_share_when_unlocked(seated):
    world, phone = seated()
    world.stop("node1")
    before = world.wallet.key.threshold_key.pubshares
    due(world, world.node_edits("node0"), "node2")
    assert attempt_at(world).proposal.id + b"certify" in rings(world, "node1")
    assert not rings(world, "node0")

    phone.open()
    world.settle(6_000)
    assert world.key("node1") not in attempt_at(world).certificates() and not phone.is_unlocked
    [shown] = phone.asks("members")["resharings"]
    assert (shown["stage"], shown["hold"], shown["not_certified"]) == ("receiving", "locked", ("node1",))
    phone.asks("deal", proven=True)
    world.settle(6_000)
    assert phone.asks("members")["resharings"][0]["stage"] == "done"
    assert world.is_final("node0", world.wallet) and not rings(world, "node1")
    assert not set(before) & set(world.current(world.wallet).key.threshold_key.pubshares)
    assert phone.signs_with(world.wallet, "node0") == {"node1", "node2"}


def test_a_phone_that_is_closed_in_the_middle_goes_on_when_it_is_opened(seated):
    world, phone = seated(t=3, n=3)
    change = due(world, world.node_edits("node0"))
    phone.open()
    approves(phone, change)
    world.settle(6_000)
    assert phone.is_unlocked and world.key("node1") in attempt_at(world).dealt()
    world.run(ms=LENT_MS + 1_000)
    assert not phone.is_unlocked

    world.stop("node1")
    world.vote(change, "node2")
    world.settle(6_000)
    assert len(attempt_at(world).certificates()) == 2
    phone.open()
    world.settle(6_000)
    assert world.is_final("node0", world.wallet) and not phone.is_unlocked


def test_an_unlock_deals_nothing_for_a_change_that_the_owner_has_not_approved(seated):
    world, phone = seated(t=3, n=4)
    world.stop("node3")
    change = due(world, world.node_edits("node0", node3=Exit.LOST), "node2")
    phone.open()
    phone.asks("deal", proven=True)
    world.settle(6_000)
    assert world.key("node1") not in attempt_at(world).dealt()
    approves(phone, change)
    world.settle(12_000)
    assert world.is_final("node0", world.wallet)


def test_a_retiring_phone_deals_and_acknowledges(seated):
    world, phone = seated()
    world.stop("node2")
    joining = world.new_node("new1", replaces="node1"), world.new_node("new2", replaces="node2")
    change = due(world, world.node_edits("node0", *joining, node1=Exit.RETIRED, node2=Exit.LOST))
    phone.open()
    approves(phone, change)
    world.settle(6_000)
    assert world.key("node1") in attempt_at(world).dealt()
    world.stop("node1")
    for seat in ("new1", "new2"):
        world.admit_node(seat, OPEN)
    world.settle(12_000)
    assert world.holders("node0", world.wallet) == (2, ("node0", "new1", "new2"))
    assert rings(world, "node1") and not world.is_final("node0", world.wallet)
    phone.open()
    world.settle(6_000)
    assert world.is_final("node0", world.wallet)


@pytest.mark.parametrize("seat", ["node1", "ann"])
def test_a_phone_shows_the_holders_and_needs_the_acknowledgement_that_mainnet_demands(seated, seat):
    world, phone = seated(seat, kind=Mainnet, people={"ann": ("treasurer",)})
    edits = world.node_edits("node0", world.new_node("new2", replaces="node2"), node2=Exit.RETIRED)
    change = world.propose_members("node0", edits)
    review = phone.asks("review-members", id=change.hex())
    [key] = review["nodes"]["keys"]
    assert (key["t_after"], key["after"], review["suspends"]) == (2, ("node0", "node1", "node2"), [])
    assert review["words"] and review["nodes"]["limit"] and review["nodes"]["unreviewed"]
    with raises_code(Refused, "unreviewed-protocol"):
        approves(phone, change)
    shown = phone.asks("answer-members", id=change.hex(), yes=True, accept_unreviewed=True, proven=True)
    assert shown["changes"][0]["answer"] == "approved"


def test_an_approvers_phone_names_who_is_missing_until_the_change_is_final(seated):
    world, phone = seated("ann", people={"ann": ("treasurer",)})
    world.stop("node1")
    world.change_nodes(world.node_edits("node0"), OPEN, "node0", "node2")
    phone.open()
    world.settle(6_000)
    [shown] = phone.asks("members")["resharings"]
    assert (shown["stage"], shown["not_certified"]) == ("receiving", ("node1",))
    world.restart("node1")
    world.settle(12_000)
    assert [shown["stage"] for shown in phone.asks("members")["resharings"]] == ["done"]


def test_an_address_is_unsafe_once_a_holder_of_the_wallet_is_stolen(seated):
    world, phone = seated()
    assert not phone.asks("receive", wallet="")["is_unsafe"]
    world.stop("node2")
    change = due(
        world, world.node_edits("node0", world.new_node("new2", replaces="node2"), node2=Exit.STOLEN)
    )
    phone.open()
    approves(phone, change)
    world.settle(6_000)
    assert phone.asks("receive", wallet="")["is_unsafe"]
