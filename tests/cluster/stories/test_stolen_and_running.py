"""Under the three tiers, a stolen device that stays on prevents neither the rescue nor its own removal."""

import pytest
from msgspec.structs import replace
from worlds.bereft import SPARE, BereftWorld
from worlds.changing import ChangingWorld
from worlds.members import DAY_MS, HOUR_MS
from worlds.started import RESCUE

from cluster.features.airgap.device.members import without_bundle
from cluster.protocol.members.nodes import Exit
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.members.members import MemberHandler
from cluster.signer.node.owner_commands import Answer, Suspend
from taproot import Network, address_to_script

DEVICES = ("home", "phone", SPARE)


def robbed(stolen):
    """Return a set-up that has suspended a node, and its honest online nodes. Its other parts stay honest."""
    world = BereftWorld("tiers", air_gapped=True, phone="phone")
    honest = [name for name in world.running if name != stolen]
    world.suspend_alone(stolen, *honest)
    if stolen == SPARE:
        world.restart(SPARE)  # the thief connects it
    else:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("cluster.signer.node.members.members.parts_of", lambda roster_store, key: ())
            without_bundle(world.premises(SPARE)).apply_owner_command(Suspend(world.key(stolen)))
    world.settle(6_000)
    announce_nonsense(world, stolen, honest[0])
    return world, honest


def announce_nonsense(world, stolen, reader):
    """Announce a policy that does not load, which every bundle then carries."""
    world.propose_policy(stolen, world.policies[stolen].replace("max: 1_000_000sat", "max: 2_000_000sat"))
    world.settle()
    [heard] = world.node(reader).policies.heard.heard.values()
    body = replace(heard.change, text="[", nonce=world.entropy())
    ChangingWorld.carry(world, "coord", ChangingWorld.proposal(world, stolen, body))


@pytest.mark.parametrize("stolen", DEVICES)
def test_a_refusal_after_the_first_approval_does_not_stop_the_rescue(stolen):
    world, honest = robbed(stolen)
    sweep = world._sweep(address_to_script(RESCUE, Network.REGTEST))
    view = world.request(world.wallet, sweep, life_ms=7 * DAY_MS)
    world.settle(2_500)
    request_id = view.subject.request_id
    approval = Answer(request_id, True, request_number(request_id))
    world.answer(honest[-1], approval)
    world.settle()
    bundle = stolen != SPARE and world.export(view, SPARE)
    world.answer(stolen, Answer(request_id, False))
    world.settle(2_500)
    if bundle:
        world.hand_in(world.visit(bundle))
    else:
        world.answer(honest[0], approval)
    assert world.is_paid(view)


@pytest.mark.parametrize("stolen", DEVICES)
def test_refusing_and_reporting_age_zero_does_not_stop_the_removal(stolen, monkeypatch):
    world, (first, *others) = robbed(stolen)
    true_age, thief = MemberHandler._own_age_ms, world.key(stolen)
    monkeypatch.setattr(
        MemberHandler,
        "_own_age_ms",
        lambda self, *args: 0 if self.roster_store.me == thief else true_age(self, *args),
    )
    successor = world.new_node("new", replaces=stolen, source=first)
    removal = world.propose_members(first, world.node_edits(first, successor, **{stolen: Exit.STOLEN}))
    world.vote(removal, *others)
    world.vote(removal, stolen, yes=False)
    world.wait(14 * DAY_MS + HOUR_MS)
    if stolen != "phone" and removal in world.roster_store("phone").open:
        world.vote(removal, "phone")
    world.visit_spare(is_needed=stolen != SPARE)
    world.admit_node("new", world.policies[stolen], first)
    world.visit_spare(is_needed=stolen != SPARE)
    assert world.is_final("new", world.wallet)
