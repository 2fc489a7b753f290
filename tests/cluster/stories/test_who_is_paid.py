"""Under the ready policies, each device says from its own knowledge who a request pays."""

import pytest
from worlds.air_gapped import SafeWorld
from worlds.payees import (
    LARGE_SATS,
    SOLO,
    approve,
    ask,
    is_signed,
    look_alike,
    pay,
    psbt_paying,
    seen,
    shown,
    someone,
)
from worlds.paying_members import Payers
from worlds.policed import PolicedWorld
from worlds.suppliers import COMPANY, DAY_MS, SupplierWorld
from worlds.twins import unlike

from cluster.admin.signing.payee_lines import closing_lines
from cluster.admin.signing.request_details import payments_at_node
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import request_number
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.node.owner_commands import Answer, GrantGiven
from lightning.log.steps import End
from taproot import Network, WalletPath, address_to_script

ACME, BEN, THIEF = someone("acme"), someone("ben"), someone("thief")
DEVICES = ("node0", "node2", "cara")
STAFF = [(someone(n), 20_000_000, f"staff {n}") for n in range(4)]
ANYONE = (
    COMPANY[: COMPANY.index("\ntests:")].replace("pays_only: [suppliers, own]", "pays_only: anyone") + "\n"
)


@pytest.fixture
def company():
    world = SupplierWorld()
    world.add(ACME, "acme")
    return world


@pytest.fixture
def solo():
    world = PolicedWorld(SOLO)
    world.wallet = world.make_wallet()
    return world


def set_own_policy(world, text, wallet):
    for node in world.node_names:
        world.propose_policy(node, text, wallet.wallet_id)
        world.settle()
        for pending in list(world.node(node).policies.own.pending.values()):
            for name in ("ann", "ben"):
                world.answer_change(name, pending.terms.id, True)
    world.wait(3 * DAY_MS)


def judgement(world, view, node="node0"):
    return world.node(node).ticket(view.subject.request_id).judgement


def test_a_listed_payee_and_a_stranger_with_its_name_differ_on_every_device(company):
    listed, moved = (
        ask(company, (ACME, LARGE_SATS, "")),
        ask(company, (THIEF, LARGE_SATS, "acme"), have_moved=True),
    )
    for who in DEVICES:
        payee, stranger = seen(company, who, listed)[ACME], seen(company, who, moved)[THIEF]
        assert (payee.status, payee.name, payee.attention) == ("listed", "acme", 0)
        assert (stranger.status, stranger.name, stranger.unverified_name) == ("new", "", "acme")
        assert (stranger.namesake.status, stranger.namesake.to, stranger.said_to_have_moved) == (
            "listed",
            ACME,
            True,
        )


@pytest.mark.parametrize("name", ["acme", "ACME", "a c m e", "ácmé", "\u0430\u0441me", "acrne", "ac\u200bme"])
def test_a_listed_name_on_another_address_is_refused_unless_it_is_said_to_have_changed(company, name):
    refused = ask(company, (THIEF, LARGE_SATS, name))
    assert {judgement(company, refused, node).codes for node in company.node_names} == {
        ("payee-name-listed",)
    }
    approve(company, ask(company, (THIEF, LARGE_SATS, name), have_moved=True))


def test_a_name_that_was_only_paid_before_is_marked_with_both_addresses(company):
    pay(company, (BEN, LARGE_SATS, "Ben"))
    for who in DEVICES:
        payee = shown(company, who, THIEF, "ben")
        assert (payee.status, payee.namesake.status, payee.namesake.to) == ("new", "paid", BEN)
    pay(company, (THIEF, LARGE_SATS, "Ben"))
    assert shown(company, "cara", THIEF, "Ben").namesake is None


def test_approved_payments_are_counted_across_restarts_and_snapshots(company):
    pay(company, (BEN, LARGE_SATS, "Ben"))
    company.snapshot("node0")
    company.wait(DAY_MS)
    pay(company, (BEN, LARGE_SATS, "Ben"))
    paid_ms = company.now.wall_ms
    company.snapshot("node1")
    for node in company.node_names:
        company.restart(node)
    company.settle(11_000)
    for who in (*DEVICES, "node1"):
        payee = shown(company, who, BEN, "Ben")
        assert (payee.status, payee.times_paid, payee.attention) == ("paid", 2, 0)
        assert 0 <= paid_ms - payee.last_paid_ms < 5_000
    assert not unlike(company)


def test_an_amount_far_from_the_last_ones_is_marked_also_when_it_is_split(company):
    pay(company, (BEN, LARGE_SATS, "Ben"))
    assert not shown(company, "cara", BEN, sats=LARGE_SATS + 1_000_000).is_unusual
    payee = seen(company, "cara", ask(company, (BEN, LARGE_SATS, ""), (BEN, LARGE_SATS + 1, "")))[BEN]
    assert (payee.is_unusual, payee.last_sats) == (True, LARGE_SATS)


def test_a_look_alike_of_a_listed_or_paid_address_is_named_with_its_model(company):
    pay(company, (BEN, LARGE_SATS, "Ben"))
    for known, status in ((ACME, "listed"), (BEN, "paid")):
        for who in DEVICES:
            payee = shown(company, who, look_alike(known))
            assert (payee.status, payee.resembles.status, payee.resembles.to) == ("look-alike", status, known)


def test_another_wallet_is_ours_until_a_thief_could_spend_it(company):
    hot = company.make_wallet(1, "hot").public.address(WalletPath(1, 7))
    assert {(it.status, it.name) for it in (shown(company, who, hot) for who in DEVICES)} == {("ours", "hot")}
    assert shown(company, "cara", THIEF, "hot").namesake.status == "ours"
    company.suspend_alone("node1", "node0")
    company.suspend_alone("node2", "node0")
    assert shown(company, "node0", hot).status == "new"


def test_a_treasurer_takes_no_single_node_s_word(company):
    company.stop("node1")
    company.stop("node2")
    company.settle(20_000)
    payee = shown(company, "cara", ACME, "acme")
    assert (payee.status, payee.name, bool(payee.attention)) == ("unconfirmed", "", True)


def test_a_payment_that_asked_nobody_makes_no_address_known(solo):
    assert is_signed(solo, ask(solo, (THIEF, 50_000, "landlord")))
    assert {shown(solo, node, THIEF).status for node in solo.node_names} == {"new"}
    assert shown(solo, "node0", BEN, "landlord").namesake is None


def test_an_approval_that_the_policy_did_not_ask_for_makes_no_address_known():
    world = SupplierWorld(SOLO)
    view = ask(world, (THIEF, 50_000, ""))
    assert is_signed(world, view)
    assert shown(world, "cara", THIEF).status == "new"


def test_an_approval_at_an_unlocked_terminal_makes_no_address_known():
    solo = PolicedWorld(
        SOLO[: SOLO.index("\ntests:")].replace("    then: ask\n", "    then: ask\n    unlocked: true\n")
    )
    solo.wallet = solo.make_wallet()
    view = ask(solo, (THIEF, LARGE_SATS, ""))
    for node in ("node0", "node1"):
        solo.answer(node, Answer(view.subject.request_id, True, unlocked=node == "node0"))
    assert is_signed(solo, view)
    assert [shown(solo, node, THIEF).status for node in solo.node_names] == ["new", "paid", "new"]


def test_a_payment_that_was_rejected_or_never_signed_makes_no_address_known(company):
    rejected, unsigned = ask(company, (THIEF, LARGE_SATS, "")), ask(company, (BEN, LARGE_SATS, ""))
    for view in (rejected, unsigned):
        company.says("ann", view.subject.request_id, True)
    company.says("ben", rejected.subject.request_id, False)
    company.settle()
    assert {shown(company, who, to).status for who in DEVICES for to in (THIEF, BEN)} == {"new"}


def test_a_cancelled_payment_is_no_longer_counted(company):
    pay(company, (THIEF, LARGE_SATS, "Ben"), coin="a")
    assert shown(company, "cara", THIEF).status == "paid"
    own = company.wallet.public.address(WalletPath(1, 1))
    assert is_signed(company, ask(company, (own, LARGE_SATS, ""), coin="a", fee_sats=5_000))
    assert {shown(company, who, THIEF).status for who in DEVICES} == {"new"}
    assert shown(company, "cara", BEN, "Ben").namesake.status == "replaced"


def test_a_fee_bump_counts_once_and_is_no_precedent_for_itself(company):
    pay(company, (BEN, LARGE_SATS, "Ben"), coin="a")
    bump = ask(company, (BEN, LARGE_SATS, "Ben"), coin="a", fee_sats=5_000)
    assert seen(company, "node0", bump)[BEN].status == "new"
    approve(company, bump)
    assert {shown(company, who, BEN).times_paid for who in DEVICES} == {1}


def test_one_changed_address_in_a_payroll_of_200_is_the_only_row_to_check(company):
    staff = [(someone(n), 400_000 + n, f"employee number {n:03} of the second office") for n in range(200)]
    pay(company, *staff)
    changed = (THIEF, *staff[187][1:])
    view = ask(company, *staff[:187], changed, *staff[188:])
    for who in DEVICES:
        payees = seen(company, who, view)
        assert [(it.to, it.namesake.to) for it in payees.values() if it.attention] == [(THIEF, staff[187][0])]
        assert {it.unverified_name for it in payees.values()} == {name for _, _, name in staff}


def test_an_air_gapped_signer_counts_what_its_owner_approved():
    world = SafeWorld(policy=SOLO, safe=SOLO).with_wallet()
    world.switch_off("node1")
    keeper, statuses = world.keepers["node2"], []
    keeper.shown = lambda ticket, others: statuses.extend(
        it.status for it in payments_at_node(keeper.visit.premises.node, ticket.subject)
    )
    for sats in (50_000, LARGE_SATS, LARGE_SATS):
        view = ask(world, (BEN, sats, "Ben"), life_ms=DAY_MS)
        request_id = view.subject.request_id
        world.answer("node0", Answer(request_id, True, request_number(request_id)))
        world.run(ms=1_500)
        world.round_trip(view)
        assert world.is_paid(view)
    assert statuses[-1] == "paid" and statuses[0] == "new"


def test_a_removed_payee_loses_its_name_and_no_wallet_pays_it_unasked(company):
    hot = company.make_wallet(1, "hot")
    set_own_policy(company, ANYONE, hot)
    assert is_signed(company, ask(company, (THIEF, 50_000, ""), wallet=hot))
    company.disallow("cara", ACME)
    for node in company.node_names:
        company.snapshot(node)
        company.restart(node)
    company.settle(11_000)
    view = ask(company, (ACME, 50_000, "acme"), wallet=hot)
    assert {judgement(company, view, node).decision for node in company.node_names} == {Decision.ASK}
    assert {(it.status, it.name) for it in (seen(company, who, view)[ACME] for who in DEVICES)} == {
        ("removed", "")
    }
    approve(company, view)
    assert not is_signed(company, ask(company, (ACME, 50_000, ""), wallet=hot))
    company.add(ACME, "acme")
    assert is_signed(company, ask(company, (ACME, 50_000, ""), wallet=hot))


def test_a_later_grant_does_not_pay_a_removed_payee():
    world = SupplierWorld(SOLO)
    world.disallow("node0", BEN)
    world.wait(60_000)
    now_ms, script = world.now.wall_ms, address_to_script(BEN, Network.REGTEST)
    body = GrantBody(
        world.wallet.wallet_id, script, LARGE_SATS, now_ms + DAY_MS, 1, "", now_ms, world.entropy()
    )
    world.answer("node0", GrantGiven(*sign_grant(body, world.seats["node0"].identity.sign)))
    assert judgement(world, ask(world, (BEN, LARGE_SATS, ""))).decision is Decision.ASK


def test_a_removal_holds_up_no_change(company):
    own = company.wallet.public.address(WalletPath(1, 0))
    company.disallow("cara", own)
    assert is_signed(company, ask(company, (ACME, 50_000, "")))


def test_a_payment_through_channels_counts_once_approved_and_no_longer_if_it_fails():
    world = Payers()

    def times_paid():
        member, order = world.members[0], world.order(60_000)
        world.tags(order)
        node = world.nodes.node(member.name)
        return payments_at_node(node, node.ticket(order.payment.id).subject)[0].times_paid

    unasked, approved = world.order(100), world.order(60_000)
    world.commit(world.pay(unasked))
    world.succeed(unasked)
    assert times_paid() == 0
    world.tags(approved)
    world.owners_say(approved, yes=True)
    world.commit(world.pay(approved))
    assert times_paid() == 1
    world.commit(End(approved.payment))
    assert times_paid() == 0


def test_a_thief_who_erases_the_last_payroll_erases_no_warning(company):
    former = someone("former")
    pay(company, (former, *STAFF[0][1:]))
    pay(company, *STAFF, coin="last month")
    own = company.wallet.public.address(WalletPath(1, 1))
    assert is_signed(company, ask(company, (own, LARGE_SATS, ""), coin="last month", fee_sats=20_000))
    forged = look_alike(STAFF[2][0])
    view = ask(company, (former, *STAFF[0][1:]), (THIEF, *STAFF[1][1:]), (forged, 50_000, ""), STAFF[3])
    payees = seen(company, "cara", view)
    assert [payees[to].namesake.to for to in (former, THIEF)] == [STAFF[0][0], STAFF[1][0]]
    assert (payees[forged].resembles.status, payees[forged].resembles.to) == ("replaced", STAFF[2][0])
    assert payees[THIEF].attention > payees[STAFF[3][0]].attention


def test_a_replacement_that_swaps_an_address_shows_the_replaced_one(company):
    pay(company, *STAFF, coin="a")
    view = ask(company, (THIEF, *STAFF[0][1:]), *STAFF[1:], coin="a", fee_sats=9_000)
    assert seen(company, "cara", view)[THIEF].namesake.to == STAFF[0][0]


@pytest.mark.parametrize("is_signed_first", [True, False])
def test_a_name_that_no_approver_saw_is_not_kept(company, is_signed_first):
    pay(company, (BEN, LARGE_SATS, "Ben"))
    first = ask(company, (THIEF, LARGE_SATS, "Mallory"), coin="a")
    if is_signed_first:
        approve(company, first)
    renamed = ask(company, (THIEF, LARGE_SATS, "Ben"), coin="a")
    if not is_signed_first:
        for name in ("ann", "ben"):
            company.says(name, first.subject.request_id, True)
    assert is_signed(company, renamed)
    assert shown(company, "cara", THIEF, "Ben").namesake.to == BEN
    assert shown(company, "cara", BEN, "Mallory").namesake.to == THIEF


def test_no_amount_hides_in_a_batch_s_summary_without_one_to_compare(company):
    hot = company.make_wallet(1, "hot").public.address(WalletPath(1, 7))
    pay(company, *STAFF, (hot, 50_000, ""))
    payees = seen(company, "cara", ask(company, *STAFF, (hot, 10**9, ""), (ACME, 10**9, "")))
    assert {to for to, payee in payees.items() if payee.attention} == {hot, ACME}


def test_long_names_in_the_first_rows_push_no_warning_out_of_a_verdict(company):
    pay(company, (BEN, LARGE_SATS, "x" * 250), *STAFF)
    padding = [(someone(f"padding {n}"), 1_000, "x" * 250) for n in range(240)]
    payees = seen(company, "cara", ask(company, *padding, (THIEF, *STAFF[0][1:])))
    assert "unconfirmed" not in {payee.status for payee in payees.values()}


def test_listing_a_removed_payee_for_one_wallet_does_not_list_it_for_another():
    world = SupplierWorld(ANYONE)
    hot = world.make_wallet(1, "hot")
    world.disallow("cara", ACME)
    set_own_policy(world, ANYONE.replace("    - own\n", f"    - {ACME}\n    - own\n", 1), hot)
    assert is_signed(world, ask(world, (ACME, 50_000, ""), wallet=hot))
    assert not is_signed(world, ask(world, (ACME, 50_000, "")))


def test_one_node_without_the_right_to_remove_stops_no_payment(company):
    company.disallow("node2", ACME)
    assert company.listing(ACME) == {"node0", "node1"}
    assert is_signed(company, ask(company, (ACME, 50_000, "")))


@pytest.mark.parametrize("outputs", [(0, 0), (1, 0), (2,)])
def test_a_name_that_no_screen_would_show_makes_the_request_invalid(solo, outputs):
    psbt, _ = psbt_paying(solo.wallet, [(BEN, 50_000, "")], "a")
    names = tuple(ClaimedName(output, "Ben") for output in outputs)
    with pytest.raises(BadRequest) as bad:
        solo.client.request(solo.wallet, psbt, "", solo.now, solo.entropy(), names=names)
    assert bad.value.code == "request-names"


@pytest.mark.parametrize("last_step", ["erases", "repeats"])
def test_no_thief_changes_which_address_had_a_name_last(last_step):
    world, former = SupplierWorld(ANYONE), someone("former")
    for to, coin in ((former, "december"), (former, "january"), (BEN, "february")):
        pay(world, (to, LARGE_SATS, "Ben"), coin=coin)
    own = world.wallet.public.address(WalletPath(1, 1))
    steps = [(own, "february"), (own, "january")] if last_step == "erases" else [(former, "january")]
    for to, coin in steps:
        assert is_signed(world, ask(world, (to, 50_000, ""), coin=coin, fee_sats=20_000))
    assert shown(world, "cara", former, "Ben").namesake.to == BEN


def test_disallowing_a_thief_who_was_paid_gives_the_name_back(company):
    forged = look_alike(BEN)
    pay(company, (BEN, LARGE_SATS, "Ben"))
    pay(company, (forged, LARGE_SATS, "Ben"))
    company.disallow("cara", forged)
    assert not shown(company, "cara", BEN, "Ben").attention
    assert shown(company, "cara", THIEF, "Ben").namesake.to == BEN
    assert shown(company, "cara", forged, "Ben").status == "removed"


def test_a_cancelled_payment_gives_no_known_address_another_s_name(company):
    pay(company, (BEN, LARGE_SATS, "Ben"), (THIEF, LARGE_SATS, "Mallory"))
    pay(company, (THIEF, LARGE_SATS, "Ben"), coin="a")
    own = company.wallet.public.address(WalletPath(1, 1))
    assert is_signed(company, ask(company, (own, LARGE_SATS, ""), coin="a", fee_sats=5_000))
    assert shown(company, "cara", THIEF, "Ben").namesake.to == BEN


def test_a_bump_that_asks_nobody_keeps_the_approved_name():
    world = SupplierWorld(ANYONE)
    pay(world, (BEN, LARGE_SATS, "Ben"), coin="a")
    assert is_signed(world, ask(world, (BEN, 50_000, "Mallory"), coin="a", fee_sats=5_000))
    assert shown(world, "cara", THIEF, "Ben").namesake.status == "paid"
    assert shown(world, "cara", THIEF, "Mallory").namesake is None


def test_the_closing_lines_count_the_other_serious_rows(company):
    pay(company, *STAFF)
    view = ask(company, (look_alike(ACME), 600, ""), (THIEF, *STAFF[0][1:]), *STAFF[1:])
    first, warning, more = closing_lines(list(seen(company, "cara", view).values()))
    assert (look_alike(ACME) in first, "LOOK-ALIKE" in warning, "20_000_000sat" in more) == (True, True, True)
