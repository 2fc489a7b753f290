"""A payment's bundle brings the approvers' rejections of its payees. Here only the signer's policy heeds them."""

import pytest
from worlds.air_gapped import DAY_MS, SafeWorld, forged, needing
from worlds.refusing import OTHER, PEOPLE, READY, Office, draft
from worlds.spends import RESCUE, STRANGER, sweep
from worlds.values import replace

from cluster.features.airgap.device.members import without_bundle
from cluster.signer.node.owner_commands import Suspend
from taproot import WalletPath

SIGNER = "node2"
ONLINE = (
    READY.partition("tiers:\n")[0]
    + "tiers:\n  - name: all\n    when: {pays_only: anyone}\n    then: approve\n"
)


class Vaulted(Office):
    def __init__(self, safe=READY):
        self.world = SafeWorld(policy=needing("role2", ONLINE), safe=safe, people=PEOPLE).with_wallet()
        self.wallet = self.world.wallet

    def approved(self, *paid, coins="b", **terms):
        view = self.pay(*paid, coins=coins, **terms)
        self.approve(view, "bob", "tom")
        return view

    def signs(self, view):
        self.world.round_trip(view)
        return bool(self.world.keepers[SIGNER].visit.signed)


def test_the_signer_pays_the_refused_payee_only_with_her():
    firm = Vaulted()
    firm.refused()
    firm.world.restart("coord")
    firm.later(DAY_MS)
    again = firm.approved()
    assert not firm.signs(again)
    assert "approval of ann" in "".join(firm.world.keepers[SIGNER].screen).replace("`", "")
    assert firm.signs(firm.approved((OTHER, 5_000), coins="c"))
    firm.approve(again, "ann")
    assert firm.signs(again)
    assert firm.world.is_paid(again)


def test_it_covers_the_same_transaction_although_that_pays_nobody():
    firm = Vaulted(READY.replace("then: approve", "then: {ask: {people: {treasurer: 2}}}"))
    psbt = sweep(firm.wallet, firm.wallet.public.script(WalletPath(0, 1)))
    firm.refused(psbt=psbt)
    assert not firm.signs(firm.approved(psbt=psbt))


@pytest.mark.parametrize("end", ["a week", "taken back", "suspended here", "suspended at a quorum"])
def test_it_ends_at_the_signer_too(end):
    firm = Vaulted()
    world, first = firm.world, firm.refused()
    if end == "suspended at a quorum":
        world.answer("node0", Suspend(world.key("ann")))
    assert not firm.signs(firm.approved())
    if end == "a week":
        firm.later(7 * DAY_MS)
    elif end == "taken back":
        firm.approve(first, "ann")
    elif end == "suspended here":
        without_bundle(world.premises(SIGNER)).apply_owner_command(Suspend(world.key("ann")))
    else:
        world.answer("node1", Suspend(world.key("ann")))
    assert firm.signs(firm.approved(coins="c"))


def test_one_that_the_signer_has_stored_outlasts_a_bundles_date_but_not_her_suspension():
    firm = Vaulted()
    world = firm.world
    assert not firm.signs(firm.refused())
    firm.later(8 * DAY_MS)
    again = firm.approved()
    assert not firm.signs(again)
    without_bundle(world.premises(SIGNER)).apply_owner_command(Suspend(world.key("ann")))
    assert firm.signs(again)


def test_it_holds_up_neither_a_higher_fee_nor_a_rescue():
    firm = Vaulted(READY + f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n')
    assert firm.signs(firm.approved())
    firm.refused((STRANGER, 5_000), (RESCUE, 5_000))
    assert not firm.signs(firm.approved(coins="c"))
    assert firm.signs(firm.approved(fee_sats=2_000))
    assert firm.signs(firm.approved(psbt=sweep(firm.wallet, RESCUE)))


def test_a_bundle_grows_by_one_short_reply_and_only_for_a_refused_payee():
    firm = Vaulted()
    views = firm.pay(), firm.pay((OTHER, 5_000)), None
    before = [len(firm.world.export(view)) for view in views]
    for coins in ("cdefghij", "klmnopqr", "stuvwxyz"):
        firm.refused(coins=coins)
    growth = [len(firm.world.export(view)) - size for view, size in zip(views, before, strict=True)]
    assert 500 < growth[0] < 1_500
    assert max(growth[1:]) < 100


@pytest.mark.parametrize(
    "limit", [None, "coordinator.rejections._MAX_PARSED_BYTES", "protocol.requests.precedents.MAX_REFUSALS"]
)
def test_a_batch_to_other_payees_needs_her_only_if_her_rejections_exceed_a_limit(limit, monkeypatch):
    firm = Vaulted()
    firm.refused()
    if limit:
        monkeypatch.setattr(f"cluster.{limit}", 0)
    batch = draft(firm.wallet, *((OTHER[:-1] + bytes([n]), 2_000) for n in range(17)), fee_sats=2_000)
    assert firm.signs(firm.approved(psbt=batch)) is (limit is None)


def test_only_an_approvers_own_rejection_of_the_last_week_counts(monkeypatch):
    firm = Vaulted()
    world = firm.world
    firm.refused()
    [kept] = world.coordinator.rejections.store.by_topic.values()
    true, now_ms = kept.refusal.passed.reply, world.now.wall_ms
    replies = [
        replace(true, signature=bytes(64)),
        replace(true, letter=b"damaged"),
        forged(world, true, by="client"),
        forged(world, true, {"cluster_id": bytes(32)}),
        forged(world, true, said_at_ms=now_ms + DAY_MS),
        forged(world, true, said_at_ms=now_ms - 7 * DAY_MS),
        forged(world, true, yes=True),
    ]
    monkeypatch.setattr(world.coordinator.rejections, "covering", lambda *_: replies)
    assert firm.signs(firm.approved())
    replies.append(true)
    assert not firm.signs(firm.approved(coins="c"))
