"""A message that no timer repeats is not lost because its addressee has just restarted."""

import pytest
from worlds.changing import ChangingWorld
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import payment

from cluster.devices.greetings import RESEND_WITHIN_MS
from cluster.protocol.messages.kinds import NO_ID, Kind, Request
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.requests.subject import read_once


def dry_run(world, wallet):
    read = read_once(
        wallet, Request(payment(wallet), "", NO_ID, None, ""), world.seats["client"].identity.public
    )
    trial, step = world.client.start_trial(read, world.now, world.entropy())
    world.perform("client", step)
    return trial


def test_a_dry_run_reaches_a_coordinator_that_has_just_restarted():
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    world.restart("coord")
    trial = dry_run(world, wallet)
    assert world.run(lambda: len(trial.said) == 3, ms=3_000)


@pytest.mark.parametrize("is_answered", [True, False])
def test_an_answered_or_old_dry_run_is_not_resent(is_answered):
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    if not is_answered:
        world.stop("coord")
    dry_run(world, wallet)
    world.run(ms=1_000 if is_answered else RESEND_WITHIN_MS + 1_000)
    kinds = []
    world.hook = lambda sent: kinds.append(sent.kind) or [sent]
    world.restart("coord")
    world.run(ms=6_000)
    assert Kind.TRIAL not in kinds


def test_an_approvers_call_reaches_a_coordinator_that_has_just_restarted():
    world = ChangingWorld()
    world.restart("coord")
    call, step = world.seats["ann"].machine.call_service(b"request", world.now, world.entropy())
    world.perform("ann", step)
    world.run(ms=1_000)
    assert call.replies


def test_a_node_that_starts_during_a_drill_takes_part():
    world = PolicedWorld(FRIENDS)
    wallet = world.make_wallet()
    world.run(ms=2_000)
    world.stop("node2")
    drill_id, step = world.client.drill(wallet, copy_digest(wallet), world.now, world.entropy())
    world.perform("client", step)
    world.run(ms=100)
    world.restart("node2")
    drill = world.client.drills[drill_id]
    assert world.run(lambda: drill.over)
    assert drill.word(world.seats["node2"].identity.public) == "signs"
