"""With the ready policies, owners who agree can outbid a theft during their own freeze, and do nothing else."""

import pytest
from worlds.bereft import SPARE, BereftWorld
from worlds.spends import STRANGER
from worlds.started import StartedWorld

from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer, Freeze, Thaw
from cluster.signer.node.requests.ticket import State
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


def solo():
    world = StartedWorld("solo", rescue="")
    return world, world.make_wallet()


def freeze(world):
    world.answer("home", Freeze(NO_WALLET, 72 * 3_600_000))
    world.run(ms=5_000)


def request(world, wallet, to=None):
    coin = Coin(OutPoint(world.entropy(), 0), 50_000_000, WalletPath(0, 0))
    back = Payment((to or wallet).public.script(WalletPath(1, 0)), 49_999_000)
    view = world.request(wallet, build_psbt(wallet.public, coins=[coin], payments=[back], fee_sats=1_000))
    world.run(ms=2_500)
    return view


def approve(world, view, *owners):
    """Let these owners approve, and return True if the request is then signed."""
    request_id = view.subject.request_id
    for name in owners:
        world.answer(name, Answer(request_id, True, request_number(request_id)))
    return world.run(lambda: view.final is not None, ms=8_000)


def judgement(world, view, name):
    return world.node(name).ticket(view.subject.request_id).judgement


@pytest.mark.parametrize("thaws", [False, True])
def test_both_owners_can_cancel_during_their_own_freeze(thaws):
    world, wallet = solo()
    freeze(world)
    if thaws:
        world.answer("home", Thaw(NO_WALLET))
    view = request(world, wallet)
    assert not approve(world, view, "home")
    assert approve(world, view, "spare")


def test_no_budget_is_blamed_for_the_question_that_the_freeze_asks():
    world, wallet = solo()
    for _ in range(3):
        coin = Coin(OutPoint(world.entropy(), 0), 166_600, WalletPath(0, 0))
        psbt = build_psbt(wallet.public, coins=[coin], payments=[Payment(STRANGER, 166_000)], fee_sats=600)
        world.request(wallet, psbt)
        world.run(ms=2_500)
    freeze(world)
    judged = judgement(world, request(world, wallet), "home")
    assert (judged.decision, judged.used_up) == (Decision.ASK, None)


def test_a_move_waits_for_the_end_of_the_freeze():
    world, wallet = solo()
    freeze(world)
    successor = world.make_wallet(1, "savings-2")
    world.answer("home", Thaw(NO_WALLET))
    view = request(world, wallet, successor)
    assert view.final is None
    assert [judgement(world, view, name).codes for name in ("phone", "spare")] == [("policy-frozen",)] * 2


def test_an_approval_from_before_the_freeze_does_not_count():
    world, wallet = solo()
    world.stop("phone")
    view = request(world, wallet)
    assert not approve(world, view, "home")
    freeze(world)
    assert not approve(world, view, "spare")
    assert judgement(world, view, "home").asks_owner
    assert approve(world, view, "home")


def test_a_request_that_was_partly_signed_before_the_freeze_is_refused():
    world, wallet = solo()
    world.stop("spare")
    world.hook = lambda envelope: [] if envelope.kind is Kind.PARTIAL_SIGNATURES else [envelope]
    view = request(world, wallet)
    assert world.node("home").ticket(view.subject.request_id).state is State.MAY_BE_SIGNED
    freeze(world)
    refusal = judgement(world, view, "home")
    assert (refusal.decision, refusal.codes) == (Decision.REFUSE, ("policy-frozen",))


def test_a_suspended_client_asks_nobody():
    world = BereftWorld("solo")
    freeze(world)
    world.suspend("client", "home", "phone")
    view = request(world, world.wallet)
    assert view.final is None
    assert not any(world.node(name).questions(world.now) for name in ("home", "phone"))


@pytest.mark.parametrize("air_gapped", [False, True])
def test_home_and_the_spare_cancel_once_the_phone_is_stolen(air_gapped):
    world = BereftWorld("solo", air_gapped=air_gapped)
    freeze(world)
    world.lose_and_suspend("phone")
    view = request(world, world.wallet)
    approve(world, view, "home", *(() if air_gapped else (SPARE,)))
    assert world.is_signed(view) if air_gapped else view.final is not None


def test_a_company_needs_the_owners_of_three_nodes():
    world = StartedWorld("company", rescue="")
    wallet = world.make_wallet()
    freeze(world)
    view = request(world, wallet)
    assert not approve(world, view, "home", "office")
    assert approve(world, view, "branch")
