"""An approver's rejection covers the payees for a week, however the payment is drafted again."""

from types import SimpleNamespace

import pytest
from worlds import swaps
from worlds.air_gapped import SafeWorld, needing
from worlds.company import DAY_MS, TWO
from worlds.refusing import OTHER, PEOPLE, READY, Office, draft
from worlds.spends import RESCUE, STRANGER, sweep
from worlds.wire import honest

from assent._device.airgap.signer import AirGappedSigner
from assent.cli.offline.prompts import OwnerPrompts
from cluster.protocol.messages.codec import open_message
from cluster.protocol.messages.kinds import Kind
from cluster.signer.node.owner_commands import Answer, Suspend
from taproot import Network, WalletPath, script_to_address

ADDRESS = script_to_address(STRANGER, Network.REGTEST)
ASKS_TWO = "then: {ask: {people: {treasurer: 2}}}"
HOUR_MS = 3_600_000
OWN = WalletPath(0, 1)

REDRAFTS = {
    "another fee": lambda office: office.pay(fee_sats=501),
    "one sat": lambda office: office.pay((STRANGER, 40_001)),
    "other coins": lambda office: office.pay(coins="b"),
    "a batch": lambda office: office.pay((OTHER, 9_000), (STRANGER, 1_000), coins="b"),
}


def records(office, name="node0"):
    return sum(record.kind == "rejection" for record in office.world.seats[name].disk)


def holding_back(world):
    """Keep the approvers' replies from the nodes, and return the list that collects them."""
    held = []

    def hook(envelope):
        sender = world.seats[envelope.sender].identity.public
        kind = open_message(envelope.letter, envelope.signature, sender).header.kind
        if kind not in (Kind.PERSON_RELAY, Kind.BOARD):
            return [envelope]
        held.append(envelope)
        return []

    world.hook = hook
    return held


def deliver(world, envelopes):
    world.hook = honest
    for envelope in envelopes:
        world.deliver(envelope)
    world.run(ms=3_000)


@pytest.mark.parametrize("how", REDRAFTS)
def test_two_others_cannot_pay_a_refused_payee_without_her(how):
    office = Office()
    office.refused()
    again = REDRAFTS[how](office)
    assert not office.approve(again, "bob", "tom")
    assert office.awaited(again) == {"ann"}
    assert office.approve(again, "ann")
    assert not office.approve(office.pay(coins="c"), "bob", "tom"), "her approval was for that request only"
    assert office.approve(office.pay((OTHER, 40_000), coins="d"), "bob", "tom")


@pytest.mark.parametrize("archives", [False, True])
def test_it_survives_a_restart(archives):
    office = Office()
    office.refused()
    office.later(2 * HOUR_MS)
    office.restart(archives=archives)
    assert not office.approve(office.pay(coins="b"), "bob", "tom")


def test_it_covers_a_new_invoice_of_the_same_node():
    office = Office()

    def lockup(label, sats):
        text = swaps.invoice(office.world.now.wall_ms // 1000, sats, label)
        return swaps.locking(office.wallet.public, swaps.swap_for(text), coin=label)

    office.refused(psbt=lockup("first", 50_000))
    again = office.pay(psbt=lockup("second", 51_000))
    assert office.awaited(again) == {"ann"}
    assert "you refused 50_400sat to this payee" in office.warnings(again, "ann")[0]


def test_it_covers_another_wallet():
    office = Office()
    office.refused()
    office.wallet = office.world.make_wallet(1, "second")
    assert office.awaited(office.pay(coins="b")) == {"ann"}


def test_it_ends_after_seven_days_also_for_a_waiting_request_and_a_replay_renews_nothing():
    office = Office()
    held = holding_back(office.world)
    office.refused()
    office.world.hook = honest
    office.later(DAY_MS)  # the week counts from her reply, and not from its delivery
    office.later(5 * DAY_MS)
    stored = records(office)
    deliver(office.world, held)
    assert records(office) == stored == 1
    again = office.pay(coins="b")
    assert not office.approve(again, "bob", "tom")
    office.later(DAY_MS)
    assert again.final is not None


def test_every_screen_warns_for_ninety_days():
    office = Office()
    office.refused()
    again = office.pay((OTHER, 9_000), (STRANGER, 1_000), coins="b")
    [at_node], [at_bob], [at_ann] = (office.warnings(again, name) for name in ("node0", "bob", "ann"))
    assert at_node.startswith(f"REFUSED BEFORE: ann refused 40_000sat to {ADDRESS} at 20")
    assert at_node.endswith("node0, node1, node2 will sign this only with the approval of ann")
    assert at_bob.startswith(at_node.partition(";")[0] + " (according to node")
    assert at_ann == at_node.replace("ann refused", "you refused").replace(
        "the approval of ann", "your approval"
    )
    office.later(89 * DAY_MS)
    late = office.pay(coins="c")
    assert office.awaited(late) == set()
    assert office.warnings(late, "node0") == [at_node.partition(";")[0].replace(ADDRESS, "this payee")]
    assert len(office.warnings(late, "bob")) == 1
    office.later(DAY_MS)
    last = office.pay((STRANGER, 2_000), coins="d")
    assert [office.warnings(last, name) for name in ("node0", "bob", "ann")] == [[], [], []]


def test_an_owners_rejection_warns_everybody_and_binds_nobody():
    office = Office()
    office.world.answer("node0", Answer(office.pay().subject.request_id, False))
    again = office.pay((STRANGER, 40_001))
    assert office.warnings(again, "node0")[0].startswith("REFUSED BEFORE: you refused 40_000sat")
    for name in ("node1", "bob"):
        assert office.warnings(again, name)[0].startswith(
            f"REFUSED {'ELSEWHERE' if name.startswith('node') else 'BEFORE'}: the owner of node0 refused 40_000sat"
        )
    assert office.approve(again, "bob", "tom")


def test_an_air_gapped_signer_that_never_saw_the_rejection_is_warned():
    policy = TWO.replace(", within: 24h", "")
    world = SafeWorld(policy=needing("role2", policy), safe=policy, people=PEOPLE).with_wallet()
    first = world.asks(draft(world.wallet))
    world.says("ann", first.subject.request_id, False)
    world.run(ms=3_000)
    again = world.asks(draft(world.wallet, coins="b"))
    for name in ("ann", "bob"):
        world.says(name, again.subject.request_id, True)
    world.run(ms=3_000)
    keeper, screen = world.keepers["node2"], []
    output = SimpleNamespace(talk=lambda text, *level: screen.append(text), verbose=False)
    party = SimpleNamespace(need_roster=lambda: world.roster)
    keeper.shown = lambda *shown: OwnerPrompts(output, AirGappedSigner(party, keeper.visit.premises)).shown(
        *shown
    )
    world.round_trip(again)
    [warning] = [line for line in screen if "REFUSED BEFORE" in line]
    assert warning.startswith("  REFUSED BEFORE: ann refused 40_000sat to this payee at ")
    assert world.is_paid(again)


def test_it_binds_only_where_her_rejection_counts():
    office = Office(READY.replace("- own", f'- own\n    - "{ADDRESS}"', 1))
    office.refused((OTHER, 5_000), by="eve")
    assert office.approve(office.pay((OTHER, 5_000), coins="b"), "bob", "tom")
    office.refused((OTHER, 5_000), (STRANGER, 5_000), coins="c")
    assert office.pay(coins="d").final is not None, "the tier of the suppliers asks nobody"


def test_it_binds_after_a_delay_that_she_could_cancel():
    office = Office(READY.replace(ASKS_TWO, "then: {wait: {delay: 6h, cancel: [treasurer]}}"))
    office.refused()
    again = office.pay(coins="b")
    office.later(7 * HOUR_MS)
    assert (again.final, office.awaited(again)) == (None, {"ann"})
    assert office.approve(again, "ann")


def test_it_ends_with_her_suspension():
    office = Office()
    office.refused()
    again = office.pay(coins="b")
    assert not office.approve(again, "bob", "tom")
    for name in office.world.node_names:
        office.world.answer(name, Suspend(office.world.seats["ann"].identity.public))
    assert office.world.run(lambda: again.final is not None)


def test_she_can_lift_it_for_her_own_request_without_counting_as_its_approver():
    office = Office(client_of="ann")
    office.refused()
    again = office.pay(coins="b")
    assert not office.approve(again, "ann", "bob")
    assert office.awaited(again) == set()
    assert office.approve(again, "tom")


@pytest.mark.parametrize("restarts", [False, True])
def test_approving_the_refused_request_takes_it_back_and_a_replay_does_not_restore_it(restarts):
    office = Office()
    held = holding_back(office.world)
    first = office.refused()
    deliver(office.world, held)
    if restarts:  # the nodes then keep only a summary of the request
        office.restart()
    office.approve(first, "ann")
    deliver(office.world, held)
    office.restart(archives=True)
    again = office.pay(coins="b")
    assert office.warnings(again, "node0") == []
    assert office.approve(again, "bob", "tom")


def test_it_stops_a_redraft_that_is_approved_but_not_yet_signed():
    office = Office()
    first, again = office.pay(), office.pay(coins="b")
    for name in ("node1", "node2"):
        office.world.stop(name)
    office.approve(again, "bob", "tom")
    ticket = office.world.node("node0").ticket(again.subject.request_id)
    assert ticket.judgement.approves
    office.approve(first, "ann", yes=False)
    assert (ticket.judgement.approves, ticket.batches) == (False, {})


def test_it_counts_at_nodes_where_the_request_has_already_ended():
    office = Office()
    first = office.refused(by="bob")
    office.restart()
    assert office.world.node("node0").ticket(first.subject.request_id) is None
    office.approve(first, "ann", yes=False)
    assert office.world.person("ann").views[first.subject.request_id].is_delivered
    assert office.awaited(office.pay(coins="b")) == {"ann", "bob"}


def test_a_rejection_of_an_ended_request_ends_her_approval_of_the_same_transaction():
    office = Office()
    world, first = office.world, office.pay()
    office.warnings(first, "ann")
    ids = [first.subject.request_id]
    world.perform(
        "client", world.client.close_requests(office.wallet.wallet_id, ids, world.now, world.entropy())
    )
    world.run(ms=1_000)
    again = office.pay()
    office.approve(again, "ann")
    office.restart()
    assert world.node("node0").ticket(first.subject.request_id) is None
    office.approve(first, "ann", yes=False)
    assert world.person("ann").views[first.subject.request_id].is_delivered
    assert not office.approve(again, "bob")
    assert again.state == "refused"
    office.approve(again, "ann")
    assert office.pay().final is not None


def test_a_client_cannot_evade_it_by_withdrawing_the_request_first():
    office = Office()
    world, first = office.world, office.pay()
    office.warnings(first, "ann")  # she is looking at it
    world.perform(
        "client",
        world.client.close_requests(
            office.wallet.wallet_id, [first.subject.request_id], world.now, world.entropy()
        ),
    )
    again = office.pay(coins="b")
    assert world.node("node0").ticket(first.subject.request_id).state == "closed"
    office.approve(first, "ann", yes=False)
    assert world.person("ann").views[first.subject.request_id].is_delivered
    assert not office.approve(again, "bob", "tom")


def test_it_reaches_a_node_that_was_off_when_the_request_was_made():
    office = Office()
    office.world.stop("node2")
    office.refused()
    office.world.restart("node2")
    assert office.world.run(lambda: records(office, "node2") == 1)


@pytest.mark.parametrize(
    ("paid", "coins", "is_bump"),
    [
        ([(STRANGER, 40_000)], "abc", True),
        ([(STRANGER, 39_000)], "ab", True),
        ([(STRANGER, 40_001)], "ab", False),
        ([(STRANGER, 40_000), (STRANGER, 1_000)], "ab", False),
        ([(STRANGER, 40_000), (OTHER, 1_000)], "ab", False),
        ([(STRANGER, 40_000)], "a", False),  # another such one could spend `b`, and both be mined
    ],
)
def test_only_a_true_bump_of_a_signed_payment_goes_without_her(paid, coins, is_bump):
    office = Office()
    assert office.approve(office.pay(coins="ab"), "bob", "tom")
    office.refused((STRANGER, 7_000), (OTHER, 7_000), coins="z")
    office.restart(archives=True)
    assert office.approve(office.pay(*paid, coins=coins, fee_sats=900), "bob", "tom") is is_bump


def test_many_rejections_push_none_out_and_cover_no_other_payee(monkeypatch):
    monkeypatch.setattr("cluster.signer.node.requests.rejections.MAX_REFUSALS", 2)
    office = Office()
    office.refused()
    for number in range(1, 6):
        office.refused((b"\x00\x14" + bytes([number]) * 20, 5_000), coins=str(number))
    office.restart(archives=True)
    assert office.awaited(office.pay(coins="b")) == {"ann"}
    assert office.awaited(office.pay((OTHER, 5_000), coins="c")) == set()


def test_it_holds_up_no_cancellation_or_rescue():
    rescue = f'\nrescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n'
    office = Office(READY.replace("then: approve", ASKS_TWO) + rescue)
    office.refused((STRANGER, 5_000), (RESCUE, 5_000))
    assert office.approve(office.pay((office.wallet.public.script(OWN), 5_000)), "bob", "tom")
    assert office.approve(office.pay(psbt=sweep(office.wallet, RESCUE)), "bob", "tom")


@pytest.mark.parametrize(("replies", "awaited"), [(9, {"ann"}), (10, set())])
def test_her_last_word_counts_however_often_she_changes_her_mind(replies, awaited):
    office = Office()
    first = office.pay()
    for turn in range(replies):
        office.approve(first, "ann", yes=bool(turn % 2))
    assert office.awaited(office.pay(coins="b")) == awaited
