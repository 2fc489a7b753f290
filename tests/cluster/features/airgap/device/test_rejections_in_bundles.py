"""A payment's bundle brings the approvers' rejections of its payees. Here only the signer's policy heeds them."""

from functools import partial

import pytest
from click.testing import CliRunner
from worlds.air_gapped import DAY_MS, SafeWorld, needing
from worlds.refusing import OTHER, PEOPLE, READY, Office, draft
from worlds.spends import RESCUE, STRANGER, sweep

from assent.cli.offline.prompts import OwnerPrompts
from cluster.admin.end_words import end_date
from cluster.features.airgap.device.members import without_bundle
from cluster.signer.node.owner_commands import Suspend
from cluster.signer.node.requests.refused_payees import Said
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


def test_the_owner_sees_its_dates_and_can_end_it_for_the_payees_only_after_seven_days():
    firm = Vaulted()
    keeper, first = firm.world.keepers[SIGNER], firm.refused()
    [rejection] = firm.world.node("node0").signing.tickets.precedents.rejections.by_id.values()
    keeper.ends = True
    assert not firm.signs(first)
    firm.later(6 * DAY_MS)
    assert not firm.signs(firm.approved()) and "end that of ann?" not in keeper.screen
    for days in (0, 7):
        assert end_date(rejection.body.said_at_ms + days * DAY_MS) in "".join(keeper.screen)
    firm.later(2 * DAY_MS)
    assert firm.signs(firm.approved(coins="c")) and "end that of ann?" in keeper.screen
    keeper.ends = False
    assert firm.signs(firm.approved(coins="d")), "it stays ended"
    assert keeper.visit.node.signing.tickets.precedents.is_refused(first.subject)
    firm.refused(coins="e")
    assert not firm.signs(firm.approved(coins="f")), "her next rejection binds"


@pytest.mark.parametrize(
    ("typed", "rejects", "ends"), [("yes", False, True), ("", False, False), ("yes", True, False)]
)
def test_the_terminal_asks_about_the_last_day_and_only_a_yes_ends_it(typed, rejects, ends):
    until_ms = 1_800_000_000_000
    with CliRunner().isolation(input=f"{typed}\n") as (*_, screen):
        assert OwnerPrompts(None, None, rejects=rejects).ends_rejection("ann", until_ms) is ends
        assert (f"later than {end_date(until_ms)}?" in screen.getvalue().decode()) is not rejects


def test_the_owner_can_end_one_that_release_15_stored():
    firm = Vaulted()
    keeper, run = firm.world.keepers[SIGNER], without_bundle(firm.world.premises(SIGNER))
    subject, now_ms = firm.pay().subject, firm.world.now.wall_ms
    said = Said(firm.world.key("ann"), False, now_ms, now_ms)
    assert run.do(partial(run.node.signing.tickets.precedents.note_reply, subject, said))
    firm.later(8 * DAY_MS)
    again = firm.approved()
    assert not firm.signs(again) and "end that of ann?" in keeper.screen
    keeper.ends = True
    assert firm.signs(again)


def test_it_holds_up_neither_a_higher_fee_nor_a_rescue():
    firm = Vaulted(READY + f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n')
    assert firm.signs(firm.approved())
    firm.refused((STRANGER, 5_000), (RESCUE, 5_000))
    assert not firm.signs(firm.approved(coins="c"))
    assert firm.signs(firm.approved(fee_sats=2_000))
    assert firm.signs(firm.approved(psbt=sweep(firm.wallet, RESCUE)))


def test_a_bundle_grows_by_short_statements_until_the_signer_has_them():
    firm = Vaulted()
    view = firm.approved((OTHER, 5_000))
    before = len(firm.world.export(view))
    for coins in ("cdefghij", "klmnopqr", "stuvwxyz"):
        firm.refused(coins=coins)
    assert 500 < len(firm.world.export(view)) - before < 2_000


def test_a_batch_to_other_payees_does_not_need_her():
    firm = Vaulted()
    firm.refused()
    batch = draft(firm.wallet, *((OTHER[:-1] + bytes([n]), 2_000) for n in range(17)), fee_sats=2_000)
    assert firm.signs(firm.approved(psbt=batch))
