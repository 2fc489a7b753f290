"""A node that has missed any number of payments still signs, and invented inputs move its range only so far."""

import pytest
from worlds.audited_worlds import audit_of
from worlds.bereft import SPARE, BereftWorld
from worlds.spends import STRANGER
from worlds.started import StartedWorld

from cluster.protocol.requests.subject import request_number
from cluster.signer.node.owner_commands import Answer
from taproot import FURTHER, OWN_INDEXES, Coin, OutPoint, Payment, PublicWallet, WalletPath, build_psbt


def approved(world, wallet, path, *owners, change=7):
    """Request a small payment from a coin at `path`, and let the owners who are asked approve it."""
    coins, payments = [Coin(OutPoint(world.entropy(), 0), 100_000, path)], [Payment(STRANGER, 40_000)]
    psbt = build_psbt(
        wallet.public, coins=coins, payments=payments, fee_sats=500, change=WalletPath(1, change)
    )
    view = world.request(wallet, psbt)
    world.run(ms=2_500)
    request_id = view.subject.request_id
    for name in owners:
        if any(question.subject == request_id for question in world.node(name).questions(world.now)):
            world.answer(name, Answer(request_id, True, request_number(request_id)))
    world.run(lambda: view.final is not None, ms=8_000)
    return view


@pytest.mark.parametrize("air_gapped", [False, True])
def test_the_spare_signs_for_a_coin_far_beyond_all_that_it_has_seen(air_gapped):
    world = BereftWorld("solo", air_gapped=air_gapped)
    world.lose_and_suspend("phone")
    world.run(ms=120_000)
    view = approved(world, world.wallet, WalletPath(1, 90_000), "home", *(() if air_gapped else (SPARE,)))
    assert world.is_signed(view) if air_gapped else view.final is not None, view.state


@pytest.mark.parametrize(
    ("index", "moved_to"), [(OWN_INDEXES + FURTHER - 1, OWN_INDEXES + FURTHER), (OWN_INDEXES + FURTHER, 0)]
)
def test_only_a_near_input_moves_the_range_that_a_node_watches(index, moved_to):
    world = StartedWorld("solo")
    wallet = world.make_wallet()
    assert approved(world, wallet, WalletPath(0, index)).final
    assert world.node("home").keygen.wallets[wallet.wallet_id].next_indexes == (moved_to, 8)


def test_stored_records_that_count_distant_change_as_own_pass_the_audit(monkeypatch):
    world = StartedWorld("solo")
    wallet = world.make_wallet()
    with monkeypatch.context() as patch:
        patch.setattr(PublicWallet, "own_indexes", range(2 * OWN_INDEXES))
        patch.setattr(PublicWallet, "gap_limit", 2 * OWN_INDEXES)
        assert approved(world, wallet, WalletPath(0, 0), change=1_500).final
    report = audit_of(world)
    assert not list(report.findings), report.lines
    assert all(result.checked for result in report.results if result.rule in {"N3", "N6"})
