"""A stolen client, with the host and the provider, takes more by loop outs than `open` once and `fees`."""

from msgspec.structs import replace
from worlds.channel_members import TIP
from worlds.lending_members import COST, OPEN, Lenders, lending
from worlds.nested import fresh
from worlds.paying_members import DAY_MS, node_key
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from cluster.features.channels.signer import loans
from cluster.features.channels.signer.decisions import Loan
from cluster.protocol.records.journal import UsedRecord
from cluster.protocol.records.table import note
from lightning.bolt3.commitment import funding_output
from lightning.bolt3.tx import Input, Output
from policy.judging.lightning.channel_tags import LOOP_FEE, LOOP_OPEN, LOOP_RETURNED, LOOP_TERMS
from taproot import WalletPath
from tests.lightning.attacks.test_tags_of_payments import approved

THIEF = b"\x51\x20" + node_key(9).node_id[1:]


def borrowing(world, *amounts, **changes):
    def strike():
        order = world.loop(*amounts, **changes)
        assert world.apply(approved(world, order)).paying(order.payment.id).is_approved

    return strike


def pay_the_thiefs_own_node():
    world = Lenders()
    return borrowing(world, invoice=world.invoice(1_000 * (OPEN + 700), node_key(9)))


def use_a_client_that_is_not_listed():
    return borrowing(Lenders(text=lending().replace("providers:", "started_by: [other], providers:")))


def leave_no_time_for_the_claim():
    return borrowing(Lenders(), timeout=TIP + 99)


def promise_more_than_is_paid_to_hide_the_cost():
    return borrowing(Lenders(), cost=0)


def call_the_whole_payment_a_fee():
    return borrowing(Lenders(), 1, 20_000)


def overstate_the_mining_fee():
    return borrowing(Lenders(), claim_fee_sats=20_000)


def take_many_small_fees():
    world = Lenders(text=lending(fees=3 * COST - 1))
    world.paid(1)
    world.paid(1)
    return borrowing(world, 1)


def hold_a_payment_until_its_cost_has_left_the_window():
    world = Lenders(text=lending(fees=COST))
    approved(world, held := world.loop(1))
    world.compact(31 * DAY_MS)
    assert world.tags(world.loop(1)) == {LOOP_FEE}
    world.succeed(held)
    return borrowing(world, 1)


def borrow_more_than_open():
    return borrowing(Lenders(), OPEN + 1)


def wait_for_a_year():
    world = Lenders()
    world.paid()
    for _ in range(2):
        world.compact(183 * DAY_MS)
    return borrowing(world, 1)


def owing():
    world = Lenders()
    return world, world.paid()


def showing(world, *shown, **depth):
    proof = world.mined(*shown, **depth)

    def strike():
        assert world.tags(world.loop(1)) == {LOOP_OPEN}
        world.show(proof)
        borrowing(world)()

    return strike


def show_change():
    world, order = owing()
    return showing(world, order, *world.claimed(order, script=world.wallet.public.script(WalletPath(1, 0))))


def show_a_deposit():
    world, order = owing()
    return showing(world, order, *world.claimed(order, script=THIEF))


def show_a_deposit_beside_the_real_lockup():
    world, order = owing()
    return showing(world, order, world.claimed(order)[0], world.claimed(order, script=THIEF)[1])


def show_a_channels_close():
    world = Lenders().open()
    order = world.paid()
    return showing(world, order, *world.claimed(order, script=funding_output(world.channel.terms).script))


def show_the_claim_of_an_earlier_loop_out():
    world, first = owing()
    world.show(world.mined(first, *(claimed := world.claimed(first))))
    return showing(world, world.paid(), *claimed)


def show_one_claim_twice_for_the_same_terms():
    world = Lenders()
    approved(world, first := world.loop())
    world.show(world.mined(first, *(claimed := world.claimed(first))))
    world.fail(first)
    world.compact()
    return showing(world, world.paid(invoice=first.invoice), *claimed)


def show_a_claim_that_is_five_deep():
    world, order = owing()
    return showing(world, order, *world.claimed(order), depth=5)


def show_a_claim_from_the_mempool():
    world, order = owing()
    return showing(world, order, *world.claimed(order), depth=0)


def claim_to_the_thief():
    world, order = owing()
    lockup, claim = world.claimed(order)
    return showing(world, order, lockup, replace(claim, outputs=(Output(OPEN, THIEF),)))


def repay_by_a_deposit_for_which_the_thief_is_credited():
    world, order = owing()
    lockup, claim = world.claimed(order)
    deposit = Output(OPEN, world.wallet.public.script(WalletPath(0, 1)))
    return showing(world, order, lockup, replace(claim, outputs=(deposit,)))


def claim_to_change_that_no_recovery_finds():
    world, order = owing()
    for member in world.members:
        world.nodes.write(member.name, note(UsedRecord(0, 0, 900), world.wallet_id))
        world.restart(member)
    lockup, claim = world.claimed(order)
    hidden = Output(OPEN, world.wallet.public.script(WalletPath(1, 1_000)))
    return showing(world, order, lockup, replace(claim, outputs=(hidden,)))


def add_a_coin_of_the_wallet_to_the_claim():
    world, order = owing()
    lockup, claim = world.claimed(order)
    return showing(world, order, lockup, replace(claim, inputs=(*claim.inputs, Input(fresh(), 0, 0))))


def keep_a_part_of_the_claim():
    world, order = owing()
    lockup, claim = world.claimed(order, raised=20_000)
    return showing(world, order, lockup, replace(claim, outputs=(*claim.outputs, Output(20_000, THIEF))))


def lock_less_than_the_terms():
    world, order = owing()
    return showing(world, order, *world.claimed(order, sats=OPEN - 20_000))


ATTACKS = [
    Attack(LOOP_TERMS, pay_the_thiefs_own_node),
    Attack(LOOP_TERMS, use_a_client_that_is_not_listed),
    Attack(LOOP_TERMS, leave_no_time_for_the_claim),
    Attack(LOOP_TERMS, promise_more_than_is_paid_to_hide_the_cost),
    Attack(LOOP_FEE, call_the_whole_payment_a_fee),
    Attack(LOOP_FEE, overstate_the_mining_fee),
    Attack(LOOP_FEE, take_many_small_fees),
    Attack(LOOP_FEE, hold_a_payment_until_its_cost_has_left_the_window),
    Attack(LOOP_OPEN, borrow_more_than_open),
    Attack(LOOP_OPEN, wait_for_a_year),
    Attack(LOOP_RETURNED, show_change),
    Attack(LOOP_RETURNED, claim_to_change_that_no_recovery_finds),
    Attack(LOOP_RETURNED, show_a_deposit),
    Attack(LOOP_RETURNED, show_a_deposit_beside_the_real_lockup),
    Attack(LOOP_RETURNED, show_a_channels_close),
    Attack(LOOP_RETURNED, show_the_claim_of_an_earlier_loop_out),
    Attack(LOOP_RETURNED, show_one_claim_twice_for_the_same_terms),
    Attack(LOOP_RETURNED, show_a_claim_that_is_five_deep),
    Attack(LOOP_RETURNED, show_a_claim_from_the_mempool),
    Attack(LOOP_RETURNED, claim_to_the_thief),
    Attack(LOOP_RETURNED, repay_by_a_deposit_for_which_the_thief_is_credited),
    Attack(LOOP_RETURNED, add_a_coin_of_the_wallet_to_the_claim),
    Attack(LOOP_RETURNED, keep_a_part_of_the_claim),
    Attack(LOOP_RETURNED, lock_less_than_the_terms),
]


@each_of(ATTACKS)
def test_a_thief_gains_by_a_loop_out_only_without_its_rule(attack):
    check_only_its_rule_stops(attack)


def test_a_distant_claim_pays_back_a_loan_that_was_stored_without_the_bound(monkeypatch):
    monkeypatch.setattr(loans, "Loan", lambda *fields, is_bounded: Loan(*fields))
    claim_to_change_that_no_recovery_finds()()
