# tier: ci
"""New nodes agree with an inviter on their keys, policies and threshold, and nobody between them can swap one."""

from __future__ import annotations

import dataclasses

import pytest
from msgspec.structs import replace
from worlds.members import DAY_MS
from worlds.nodes import OPEN, NodeWorld

from cluster.features.pairing.protocol.admission.inviter import Inviter, Propose, Proposed
from cluster.features.pairing.protocol.admission.messages import (
    MAX_NEWCOMER_BYTES,
    InviterMessage,
    Seat,
    SeatKeys,
    read_welcome,
)
from cluster.features.pairing.protocol.admission.newcomer import Done, Newcomer
from cluster.features.pairing.protocol.admission.plan import NodePlan, pending_of, read_pending
from cluster.features.pairing.protocol.admission.policies import policies_digest
from cluster.features.pairing.protocol.admission.steps import Compare, Review
from cluster.features.pairing.protocol.admission.vacancies import NodeVacancy, Place, trial_keys
from cluster.features.pairing.protocol.pairing import Abort, Send
from cluster.features.pairing.signer import adopt_first, starting_policy
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.wallets.origin import origin_of
from cluster.signer.judge.profiles import Texts
from curve import tagged_hash
from policy.profile.payee_lists import packed, payees_digest

POLICY = starting_policy(Texts(OPEN), "regtest")
HASTY = starting_policy(Texts(OPEN.replace("48h", "1h")), "regtest")


def world_with_wallet() -> NodeWorld:
    world = NodeWorld(OPEN)
    world.wallet = world.make_wallet()
    world.settle()
    return world


@pytest.fixture(scope="module")
def fresh() -> NodeWorld:
    return world_with_wallet()


def random(label: str) -> bytes:
    return tagged_hash("test/admission", label.encode())


def vacancy_of(world: NodeWorld, *names: str, t: int = 0, policies=(POLICY,)) -> NodeVacancy:
    places = tuple(Place((Seat("node", name, (name,)),), policies) for name in names)
    return NodeVacancy(places, (origin_of(world.wallet),), t=t)


def inviters_of(world: NodeWorld, vacancy: NodeVacancy) -> list[Inviter]:
    roster_store, inviters = world.roster_store_on_disk("node0"), [None]
    for place in vacancy.places:
        name = place.seats[0].name
        inviters.append(
            Inviter(
                roster_store,
                vacancy,
                random(name),
                random(f"to {name}"),
                world.now.wall_ms,
                after=inviters[-1],
            )
        )
    return inviters[1:]


def newcomer_of(world: NodeWorld, inviter: Inviter, seat: str = "") -> Newcomer:
    name = inviter.seats[0].name
    entry = world.new_node(seat or name).entry
    keys = (SeatKeys(entry.identity, entry.transport, entry.host_pubkeys, entry.signing_pubkeys),)
    identity = world.seats[seat or name].identity
    return Newcomer(read_welcome(inviter.message), keys, identity, random(name), random("own"), adopt_first)


def exchange(*pairs: tuple[Inviter, Newcomer]) -> None:
    for inviter, newcomer in pairs * 3:
        inviter.receive(newcomer.message)
        newcomer.receive(inviter.message)


def meeting(world: NodeWorld, *names: str, **options) -> list[tuple[Inviter, Newcomer]]:
    inviters = inviters_of(world, vacancy_of(world, *names, **options))
    return [(inviter, newcomer_of(world, inviter)) for inviter in inviters]


def type_codes(inviter: Inviter, newcomer: Newcomer) -> tuple[bool, bool]:
    ours, theirs = inviter.step(0).own_code, newcomer.step().action.own_code
    return inviter.enter_code(" ".join(theirs)), newcomer.enter_code(" ".join(ours))


def agree(inviter: Inviter, newcomer: Newcomer) -> None:
    assert type_codes(inviter, newcomer) == (True, True)
    newcomer.accept()
    newcomer.step()
    exchange((inviter, newcomer))


def failure(action: object) -> str:
    assert isinstance(action, Abort)
    return action.error.code


def test_two_newcomers_join_in_one_proposal_and_sign_with_the_new_threshold():
    world = world_with_wallet()
    own = starting_policy(Texts(OPEN.replace("48h", "72h")), "regtest", world.wallet.wallet_id)
    office, shop = pairs = meeting(world, "office", "shop", t=3, policies=(POLICY, own))
    exchange(office)
    assert isinstance(office[0].step(0), Send) and office[0].plan is None
    exchange(*pairs)
    agree(*office)
    assert isinstance(office[0].step(0), Send)
    agree(*shop)
    action = shop[0].step(0)
    assert isinstance(action, Propose)

    proposal_id = world.propose_members("node0", action.edits)
    shop[0].proposed(world.roster_store("node0").open[proposal_id].statement)
    exchange(*pairs)
    stored = {}
    for inviter, newcomer in pairs:
        last = newcomer.step()
        assert isinstance(last.action, Done)
        inviter.receive(last.action.message)
        assert inviter.step(0) == Proposed(proposal_id)
        stored[inviter.seats[0].name] = read_pending(encode(last.store))
    assert stored["shop"].records(world.key("shop"), (), 0, adopt_first) == ()

    world.vote(proposal_id, "node0", "node1", "node2")
    world.wait(3 * DAY_MS)
    links = tuple(world.roster_store("coord").history.all_links())
    for name, pending in stored.items():
        records = pending.records(world.key(name), links, world.now.wall_ms, adopt_first)
        assert [record.kind for record in records[-3:]] == ["node-joined", "policy", "policy"]
        world.node_names = (*world.node_names, name)
        world.seats[name].disk.extend(records)
        world.restart(name)
    world.settle(24_000)
    assert world.node("shop").policies.profiles.digest_for(world.wallet.wallet_id) == own.digest
    assert world.signers(world.wallet, "node0", "node1") == {"node2", "office", "shop"}


def test_a_node_agrees_only_after_its_owner_has_accepted_the_terms(fresh):
    ((inviter, newcomer),) = meeting(fresh, "office")
    exchange((inviter, newcomer))
    newcomer.accept()  # too early to count
    type_codes(inviter, newcomer)
    step = newcomer.step()
    assert step.store is None and step.action == Review(inviter.plan)
    exchange((inviter, newcomer))
    assert isinstance(inviter.step(0), Send)


@pytest.mark.parametrize("how", ["wrong code at the inviter", "wrong code at the newcomer", "declined"])
def test_one_refusal_ends_it_for_all_newcomers(fresh, how):
    office, (inviter, newcomer) = pairs = meeting(fresh, "office", "shop")
    exchange(*pairs)
    agree(*office)
    if how == "declined":
        type_codes(inviter, newcomer)
        newcomer.reject()
    else:
        typist = inviter if "inviter" in how else newcomer
        assert not typist.enter_code("wrong words") and not typist.enter_code("wrong again")
    exchange(*pairs)
    for inviter, newcomer in pairs:
        assert failure(inviter.step(0)) == failure(newcomer.step().action) == "admission-rejected"


def with_node(plan: NodePlan, **changes) -> NodePlan:
    edits = plan.proposal.edits
    return with_edits(plan, nodes=(replace(edits.nodes[0], **changes), *edits.nodes[1:]))


def with_edits(plan: NodePlan, **changes) -> NodePlan:
    return replace(plan, proposal=replace(plan.proposal, edits=replace(plan.proposal.edits, **changes)))


def other_host_keys(plan: NodePlan) -> NodePlan:
    entry = plan.proposal.edits.nodes[0].entry
    thief = trial_keys([Place((Seat("node", "thief"),))])[0][0].host_pubkeys[: len(entry.host_pubkeys)]
    return with_node(plan, entry=replace(entry, host_pubkeys=thief))


@pytest.mark.parametrize(
    "swap",
    [
        other_host_keys,
        lambda plan: replace(plan, policies=(HASTY,)),
        lambda plan: replace(plan, policies=(replace(HASTY, digest=POLICY.digest),)),
        lambda plan: with_node(replace(plan, policies=()), policy=policies_digest(())),
    ],
    ids=["host keys", "policy", "policy text", "no policy"],
)
def test_a_plan_that_does_not_fit_the_newcomer_is_refused_before_opening(fresh, swap):
    ((inviter, newcomer),) = meeting(fresh, "office")
    inviter.receive(newcomer.message)
    heard = decode(inviter.message, InviterMessage)
    newcomer.receive(encode(replace(heard, plan=encode(swap(inviter.plan)))))
    assert failure(newcomer.step().action) == "invalid-plan"
    assert random("own") not in newcomer.message


def test_a_new_node_takes_no_other_payees_than_those_whose_digest_its_policy_names():
    payees, thieves = (packed([b"\x00\x14" + letter * 20]) for letter in (b"p", b"t"))
    digest = payees_digest(payees)
    text = OPEN.replace("anyone", "[staff]") + f"lists: {{staff: ['file:staff.csv#{digest.hex()}']}}\n"
    policy = starting_policy(Texts(text, "", ((digest, payees),)), "regtest")
    assert adopt_first(policy, "regtest", 0).payees == ((digest, payees),)
    with pytest.raises(ValueError, match="digest"):
        adopt_first(replace(policy, payees=((digest, thieves),)), "regtest", 0)


@pytest.mark.parametrize("swapped", [{"t": 2}, {"policies": (HASTY,)}], ids=["threshold", "policy"])
def test_other_terms_give_other_codes(fresh, swapped):
    """Even if all keys and random values are the same on both sides of the attacker."""
    (honest,), (forged,) = meeting(fresh, "office", t=3), meeting(fresh, "office", **{"t": 3, **swapped})
    exchange(honest, forged)
    assert type_codes(honest[0], forged[1]) == (False, False)


def test_a_thief_who_takes_one_of_two_places_stops_the_proposal(fresh):
    office, (inviter, newcomer) = meeting(fresh, "office", "shop")
    thief = newcomer_of(fresh, inviter, "thief")
    exchange(office, (inviter, thief), (inviter, newcomer))
    assert failure(newcomer.step().action) == "invitation-used"
    thief.enter_code(" ".join(inviter.step(0).own_code))
    thief.accept()
    thief.step()
    exchange((inviter, thief))
    agree(*office)
    assert isinstance(inviter.step(0), Compare) and isinstance(office[0].step(0), Send)


def test_one_device_cannot_take_two_places(fresh):
    first, second = inviters_of(fresh, vacancy_of(fresh, "office", "shop"))
    exchange((first, newcomer_of(fresh, first)), (second, newcomer_of(fresh, second, "office")))
    assert failure(first.step(0)) == "pairing-conflict"


def test_a_whole_device_fits_into_a_relayed_message(fresh):
    seats = (
        Seat("node", "new", ("new",)),
        Seat("client", "c"),
        Seat("coordinator", "k", endpoint="tcp://a:1"),
    )
    vacancy = dataclasses.replace(vacancy_of(fresh), places=(Place(seats, (POLICY,)),))
    (inviter,) = inviters_of(fresh, vacancy)
    identity = fresh.seats["node0"].identity
    newcomer = Newcomer(
        read_welcome(inviter.message), trial_keys(vacancy.places)[0], identity, *[bytes(32)] * 2
    )
    assert len(newcomer.message) + 2 * 32 <= MAX_NEWCOMER_BYTES


def test_policies_that_do_not_fit_are_refused_before_anybody_is_invited(fresh):
    huge = replace(POLICY, payees=((bytes(32), bytes(500_000)),))
    with pytest.raises(ValueError, match="--policy"):
        inviters_of(fresh, vacancy_of(fresh, "office", policies=(huge,)))


def test_a_node_starts_without_a_policy_that_the_approvers_of_its_link_were_not_shown():
    world = world_with_wallet()
    ((inviter, newcomer),) = meeting(world, "office")
    ((second_inviter, again),) = meeting(world, "office", policies=(HASTY,))
    exchange((inviter, newcomer), (second_inviter, again))
    agree(inviter, newcomer)
    world.vote(world.propose_members("node0", inviter.step(0).edits), "node1", "node2")
    world.wait(3 * DAY_MS)
    links = tuple(world.roster_store("coord").history.all_links())
    records = pending_of(second_inviter.plan, None).records(world.key("office"), links, 0, adopt_first)
    assert records[-1].kind == "node-joined"
