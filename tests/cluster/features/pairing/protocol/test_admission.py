"""An inviter and a newcomer agree on one proposal, and nobody between them can swap the newcomer's key."""

from __future__ import annotations

import pytest
from msgspec import msgpack
from msgspec.structs import replace
from worlds.forging import Forger
from worlds.members import MemberWorld
from worlds.world import TestIdentity

from cluster.errors import PeerError, Refused
from cluster.features.pairing.protocol.admission.inviter import (
    INVITATION_MS,
    Inviter,
    Propose,
    Proposed,
    Vacancy,
)
from cluster.features.pairing.protocol.admission.messages import (
    InviterMessage,
    NewcomerMessage,
    Seat,
    SeatKeys,
    is_admission,
    read_welcome,
    signed,
)
from cluster.features.pairing.protocol.admission.newcomer import Done, Newcomer
from cluster.features.pairing.protocol.admission.plan import Plan
from cluster.features.pairing.protocol.admission.steps import Compare
from cluster.features.pairing.protocol.pairing import Abort, Send
from cluster.features.pairing.protocol.plan import commitment
from cluster.features.pairing.protocol.releases import PROBE
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.statements import Proposal
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.release import RELEASE, UNNUMBERED, mismatch_text
from curve import tagged_hash

POLICY = """\
schema: 1
name: plain
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited}
tiers:
  - {name: all, when: {pays_only: anyone}, then: approve}
"""
MEETING = bytes(range(32))
VACANCY = Vacancy((Seat("client", "dora"),))


@pytest.fixture(scope="module")
def fresh() -> MemberWorld:
    return MemberWorld(POLICY)


def random(label: str) -> bytes:
    return tagged_hash("test/admission", label.encode())


def inviter_of(world: MemberWorld, opening: str = "inviter") -> Inviter:
    return Inviter(world.roster_store_on_disk("node0"), VACANCY, MEETING, random(opening), 0)


def keys_of(name: str) -> tuple[SeatKeys, ...]:
    return (SeatKeys(TestIdentity(name).public, random(f"{name}/transport")),)


def newcomer_of(inviter: Inviter, name: str = "dora") -> Newcomer:
    return Newcomer(read_welcome(inviter.message), keys_of(name), TestIdentity(name), MEETING, random(name))


def exchange(inviter: Inviter, newcomer: Newcomer, rounds: int = 2) -> None:
    for _ in range(rounds):
        inviter.receive(newcomer.message)
        newcomer.receive(inviter.message)


def code(action: object) -> str:
    assert isinstance(action, Compare)
    return " ".join(action.own_code)


def failure(action: object) -> str:
    assert isinstance(action, Abort)
    return action.error.code


def comparing(world: MemberWorld) -> tuple[Inviter, Newcomer, str, str]:
    inviter = inviter_of(world)
    newcomer = newcomer_of(inviter)
    exchange(inviter, newcomer)
    return inviter, newcomer, code(inviter.step(0)), code(newcomer.step().action)


def test_a_newcomer_of_another_release_is_ignored_and_takes_no_seat():
    inviter = inviter_of(MemberWorld(POLICY))
    for message in (b"", PROBE):
        inviter.receive(message)
    assert inviter.refused_release is None
    _, *signed = msgpack.decode(newcomer_of(inviter).message)
    inviter.receive(encode((RELEASE + 1, *signed)))
    assert (inviter.refused_release, inviter.has_newcomer) == (RELEASE + 1, False)


@pytest.mark.parametrize(("first", "release"), [("admission-1", UNNUMBERED), (RELEASE + 1, RELEASE + 1)])
def test_a_newcomer_names_the_release_of_another_inviter(first, release):
    with pytest.raises(PeerError) as refusal:
        read_welcome(encode((first, "any offer")))
    assert str(refusal.value) == mismatch_text("the inviter", release, "this device")


def test_the_proposal_is_signed_only_after_both_typed_and_the_newcomer_stored():
    world = MemberWorld(POLICY)
    world.settle()
    inviter, newcomer, inviter_code, newcomer_code = comparing(world)
    assert is_admission(inviter.message)
    assert inviter.enter_code(newcomer_code)
    assert newcomer.enter_code(inviter_code)
    exchange(inviter, newcomer)
    assert isinstance(inviter.step(0), Send)
    stored = newcomer.step().store
    exchange(inviter, newcomer)
    action = inviter.step(0)
    assert action == Propose(VACANCY.edits(keys_of("dora")))

    proposal_id = world.propose_members("node0", action.edits)
    inviter.proposed(world.roster_store("node0").open[proposal_id].statement)
    exchange(inviter, newcomer)
    last = newcomer.step()
    assert isinstance(last.action, Done)
    assert last.store.plan == stored.plan
    inviter.receive(last.action.message)
    assert inviter.step(0) == Proposed(proposal_id)

    me = TestIdentity("dora").public
    assert last.store.records(me, (), 0) == ()
    world.vote(proposal_id, "node1")
    records = last.store.records(me, tuple(world.roster_store("node1").history.links.values()), 0)
    assert RosterStore.of(records, me).history.final.members[me].name == "dora"


def test_the_newcomers_agreement_alone_proposes_nothing(fresh):
    inviter, newcomer, inviter_code, _ = comparing(fresh)
    newcomer.enter_code(inviter_code)
    newcomer.step()
    exchange(inviter, newcomer)
    assert isinstance(inviter.step(0), Compare)


@pytest.mark.parametrize("side", [0, 1])
def test_two_wrong_codes_end_it_on_both_devices(fresh, side):
    inviter, newcomer, *codes = comparing(fresh)
    typist = (inviter, newcomer)[side]
    assert not typist.enter_code(codes[side])  # its own code
    assert not typist.enter_code("wrong words")
    assert not typist.enter_code(codes[1 - side])
    exchange(inviter, newcomer)
    assert failure(inviter.step(0)) == failure(newcomer.step().action) == "admission-rejected"


def test_an_invitation_expires(fresh):
    inviter = inviter_of(fresh)
    assert isinstance(inviter.step(INVITATION_MS - 1), Send)
    assert failure(inviter.step(INVITATION_MS)) == "invitation-expired"
    with pytest.raises(Refused) as refused:
        read_welcome(inviter.message)
    assert refused.value.code == "invitation-expired"


def test_a_thief_who_comes_second_changes_nothing(fresh):
    inviter = inviter_of(fresh)
    newcomer, thief = newcomer_of(inviter), newcomer_of(inviter, "thief")
    exchange(inviter, newcomer, 1)
    exchange(inviter, thief)
    exchange(inviter, newcomer)
    assert failure(thief.step().action) == "invitation-used"
    assert inviter.plan.proposal.edits == VACANCY.edits(keys_of("dora"))
    assert inviter.enter_code(code(newcomer.step().action))
    with pytest.raises(Refused) as refused:
        read_welcome(inviter.message)
    assert refused.value.code == "invitation-used"


def test_a_thief_between_the_devices_gets_other_codes(fresh):
    inviter, impostor = inviter_of(fresh), inviter_of(fresh, "impostor")
    thief, newcomer = newcomer_of(inviter, "thief"), newcomer_of(impostor)
    exchange(inviter, thief)
    exchange(impostor, newcomer)
    thief.enter_code(code(inviter.step(0)))
    thief.step()
    exchange(inviter, thief)
    inviter_code, newcomer_code = code(inviter.step(0)), code(newcomer.step().action)
    assert not inviter.enter_code(newcomer_code)
    assert not newcomer.enter_code(inviter_code)
    assert isinstance(inviter.step(0), Compare)


def test_a_thief_cannot_search_for_a_code_at_the_inviter(fresh):
    inviter, thief = inviter_of(fresh), TestIdentity("thief")
    said = NewcomerMessage(MEETING, keys_of("thief"), commitment(thief.public, random("first")))
    inviter.receive(signed(said, thief))
    said = replace(said, plan=inviter.plan.digest)
    inviter.receive(signed(replace(said, opening=random("other")), thief))
    assert not decode(inviter.message, InviterMessage).opening
    inviter.receive(signed(replace(said, opening=random("first")), thief))
    shown = inviter.step(0)
    again = replace(said, commitment=commitment(thief.public, random("other")), opening=random("other"))
    inviter.receive(signed(replace(again, agrees=True), thief))
    assert inviter.step(0) == shown


def test_a_thief_cannot_search_for_a_code_at_the_newcomer(fresh):
    def after_opening(**changes) -> str:
        inviter = inviter_of(fresh)
        newcomer = newcomer_of(inviter)
        assert random("dora") not in newcomer.message
        exchange(inviter, newcomer, 1)
        newcomer.receive(encode(replace(decode(inviter.message, InviterMessage), **changes)))
        return failure(newcomer.step().action)

    plan = comparing(fresh)[0].plan
    assert after_opening(opening=random("searched")) == "opening-mismatch"
    assert (
        after_opening(plan=encode(replace(plan, proposal=Proposal(9, plan.proposal.edits)))) == "plan-changed"
    )


def test_a_plan_with_another_key_is_refused_before_opening(fresh):
    inviter = inviter_of(fresh)
    newcomer = newcomer_of(inviter)
    inviter.receive(newcomer.message)
    heard = decode(inviter.message, InviterMessage)
    swapped = replace(decode(heard.plan, Plan), proposal=Proposal(1, VACANCY.edits(keys_of("thief"))))
    newcomer.receive(encode(replace(heard, plan=encode(swapped))))
    assert failure(newcomer.step().action) == "invalid-plan"
    assert random("dora") not in newcomer.message


def agreed(world: MemberWorld) -> tuple[Inviter, Newcomer, Propose]:
    inviter, newcomer, inviter_code, newcomer_code = comparing(world)
    assert inviter.enter_code(newcomer_code) and newcomer.enter_code(inviter_code)
    newcomer.step()
    exchange(inviter, newcomer)
    return inviter, newcomer, inviter.step(0)


@pytest.mark.parametrize("fault", ["other edits", "other signer"])
def test_a_newcomer_takes_only_the_agreed_proposal_with_the_inviters_signature(fresh, fault):
    inviter, newcomer, action = agreed(fresh)
    forger = Forger(fresh, [])
    right = forger.proposal("node0", action.edits)
    other = forger.proposal("node0", VACANCY.edits(keys_of("thief")))
    inviter.proposed(other if fault == "other edits" else replace(right, signature=other.signature))
    exchange(inviter, newcomer)
    assert failure(newcomer.step().action) == "plan-changed"


def test_another_proposal_of_the_inviter_ends_the_invitation():
    world = MemberWorld(POLICY)
    world.settle()
    inviter, _, _ = agreed(world)
    inviter.check_unchanged(world.roster_store_on_disk("node0"))
    world.propose_members("node0", world.edits(world.newcomer("till", "viewer")))
    with pytest.raises(Refused) as refused:
        inviter.check_unchanged(world.roster_store_on_disk("node0"))
    assert refused.value.code == "admission-overtaken"
