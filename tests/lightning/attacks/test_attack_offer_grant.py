"""Host, issuer and one member try to pass an offer's grant: by fees, tiny invoices, quorums, or another offer."""

from itertools import combinations, cycle, islice

import pytest
from worlds import paying_host
from worlds.audited_worlds import audit_of, blamed
from worlds.channel_returns import bring_back, lose
from worlds.nested import fresh
from worlds.offers import Issuer
from worlds.paying_members import DAY_MS, Payers, policy
from worlds.values import replace

from assent._device.renewal.grants import moved_grants
from cluster.admin.signing.precedent_lines import precedents_at_node
from cluster.admin.signing.request_details import grounds_at_node
from cluster.features.channels.protocol.members.payment_orders import UNDECIDED, PaymentJudged
from cluster.protocol.records.journal import GrantRecord
from cluster.protocol.records.table import read
from cluster.signer.judge.grants import GrantBody, sign_grant
from cluster.signer.node.owner_commands import GrantEnded, GrantGiven, PolicyProposed
from policy.budget.tally import Tally
from policy.judging import offers
from policy.judging.grants import ANY_COUNT
from taproot import NODE, Network, read_payee
from taproot.lightning import bolt11

SHOP = Issuer()
OFFER = SHOP.offer()
PAYEE = read_payee(OFFER, Network.REGTEST)
BY_GRANT = policy("{name: granted, when: {pays_only: anyone}, then: grant}")
ASKS = policy("{name: all, when: {pays_only: anyone}, then: ask}")


def give(nodes, wallet_id, sats, names=None, payee=PAYEE, must_sign=False):
    now_ms, role = nodes.now.wall_ms, nodes.roster.nodes[0].role if must_sign else ""
    for name in names or nodes.node_names:
        body = GrantBody(wallet_id, payee, sats, now_ms + 2 * DAY_MS, ANY_COUNT, role, now_ms, fresh())
        nodes.answer(name, GrantGiven(*sign_grant(body, nodes.seats[name].identity.sign)))


def granted(sats, text=BY_GRANT, shape=(2, 3), **terms):
    world = Payers(*shape, text)
    give(world.nodes, world.wallet_id, sats, **terms)
    return world


def ordered(world, msat, cap=0, offer=OFFER):
    return world.order(invoice=SHOP.invoice(offer, msat, now_s=world.nodes.now.wall_ms // 1000), cap=cap)


def left(node, wallet_id):
    [grant] = node.judge.grants.of(wallet_id)
    return node.judge.left_of(grant, node.keygen.wallets[wallet_id]).sum_sats


def drained_msat(world, msat, fee_msat, tries=12):
    """Pay invoices at their whole fee cap while the members approve, and return what left the wallet."""
    for paid in range(tries):
        order = ordered(world, msat, fee_msat)
        if world.tags(order) != {None}:
            return paid * (msat + fee_msat)
        world.succeed(order, fee_msat=fee_msat)
    return tries * (msat + fee_msat)


@pytest.fixture(params=[True, False], ids=["with-the-rule", "without-it"])
def fees_count(request, monkeypatch):
    if not request.param:
        change = Tally._change
        monkeypatch.setattr(
            Tally, "_change", lambda self, row, sign: change(self, replace(row, fee_sats=0), sign)
        )
    return request.param


@pytest.mark.parametrize("must_sign", [False, True])
@pytest.mark.parametrize(
    ("msat", "most_msat"), [(20_000, 60_000), (1, 70_007)], ids=["path-fees", "tiny-invoices"]
)
def test_fees_cannot_pass_the_sum(fees_count, must_sign, msat, most_msat):
    world = granted(85, must_sign=must_sign)
    taken_msat = drained_msat(world, msat, 10_000)
    if fees_count:
        assert taken_msat == most_msat
        assert world.tags(ordered(world, msat, 10_000)) == {"policy-grant-sum"}
    else:
        assert taken_msat > 85_000


@pytest.mark.parametrize("is_asked_twice", [False, True])
def test_changing_quorums_cannot_pass_the_sum(fees_count, is_asked_twice):
    world, taken_sats = granted(100, shape=(3, 4)), 0
    for honest in islice(cycle(combinations(range(3), 2)), 15):
        order = ordered(world, 1_000, 9_000)
        if is_asked_twice:
            world.asked(order, honest)
        replies = world.asked(order, honest, (order.request,) * 3)
        taken_sats += 10 * all(isinstance(r, PaymentJudged) and not r.verdict.beside for r in replies)
    assert taken_sats == (90 if fees_count else 150)


def test_another_offer_of_the_issuer_asks_even_with_a_grant_to_its_key():
    world = granted(1_000, ASKS)
    give(world.nodes, world.wallet_id, 1_000, payee=NODE + SHOP.node_id)
    assert world.tags(ordered(world, 1_000)) == {None}
    assert world.tags(ordered(world, 1_000, offer=SHOP.offer(words="cake"))) == {UNDECIDED}


@pytest.mark.parametrize("has_rule", [True, False])
def test_the_ready_policys_small_payments_do_not_pass_one_members_grant(has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(offers, "held_to_grants", lambda *_: [])
    world = granted(30, "", names=["node1"])
    assert drained_msat(world, 10_000, 5_000, tries=3) == (30_000 if has_rule else 45_000)


def test_beyond_the_sum_or_the_date_the_owner_decides():
    world = granted(30, "", names=["node0"])
    order, node = ordered(world, 30_000, 1), world.members[0].node
    assert world.tags(order, [0]) == {UNDECIDED}
    grounds = grounds_at_node(node.judge, node.signing.tickets.whole[order.payment.id], world.nodes.now)
    assert grounds["asked_because"] == [{"why": "grant-used"}]
    world.owners_say(order, yes=True, by=[0])
    assert world.tags(order) == {None}
    assert left(node, world.wallet_id) == 30
    world.nodes.advance(2 * DAY_MS)
    world.nodes.snapshot("node0")
    world.restart(world.members[0])
    assert world.tags(ordered(world, 1_000), [0]) == {UNDECIDED}


def test_a_revoked_offer_asks_until_it_has_a_new_grant():
    world = granted(30, "", names=["node0"])
    member = world.members[0]
    assert drained_msat(world, 10_000, 5_000) == 30_000
    world.nodes.answer("node0", GrantEnded(member.node.judge.grants.all[0].grant.id))
    for _ in range(3):
        order = ordered(world, 1_000)
        assert world.tags(order, [0]) == {UNDECIDED}
        world.owners_say(order, yes=True, by=[0])
        assert world.tags(order) == {None}
        world.nodes.snapshot("node0")
        world.restart(member)
    assert world.tags(ordered(world, 1_000, offer=SHOP.offer(words="cake"))) == {None}
    give(world.nodes, world.wallet_id, 15, ["node0"])
    assert drained_msat(world, 10_000, 5_000) == 15_000


def test_a_grant_in_another_wallet_covers_nothing_and_still_makes_the_offer_ask():
    world = Payers()
    body = GrantBody(other := fresh(), PAYEE, 100, 2**50, 9, "", 0, fresh())
    member = world.members[0]
    member.node.judge.apply(GrantRecord(0, *sign_grant(body, member.sign)), other)
    assert world.tags(ordered(world, 1_000), [0]) == {UNDECIDED}


def test_a_member_that_may_have_lost_a_grant_asks_until_its_policy_changes():
    world = Payers(3, 4, text := ASKS.replace("ask", "approve"))
    member = world.members[3]
    copy = list(member.seat.disk)
    give(world.nodes, world.wallet_id, 1)
    lose(member, copy)
    bring_back(world, member)
    world.nodes.advance(2 * DAY_MS)
    world.nodes.snapshot(member.name)
    world.restart(member)
    assert world.tags(world.order(), [3]) == {None}
    assert world.tags(ordered(world, 5_000), [3]) == {UNDECIDED}
    world.nodes.answer(member.name, PolicyProposed(f"{text}# checked", world.wallet_id))
    assert world.tags(ordered(world, 5_000), [3]) == {None}


@pytest.mark.parametrize("shape", [(2, 3), (3, 4)])
def test_the_cap_counts_until_the_end_and_then_the_real_fee_also_after_snapshots(shape):
    world = granted(100, shape=shape)
    member = world.members[0]

    def check_left(sats):
        assert left(member.node, world.wallet_id) == sats
        for _ in range(2):
            world.nodes.snapshot(member.name)
            world.restart(member)
            assert left(member.node, world.wallet_id) == sats

    failed, paid = ordered(world, 90_000, 10_000), ordered(world, 10_001, 5_001)
    world.pay(failed)
    check_left(0)
    world.fail(failed)
    check_left(100)
    world.pay(paid)
    check_left(83)
    world.succeed(paid, fee_msat=1_500)
    world.nodes.advance(DAY_MS)
    check_left(88)


def test_200_payments_under_the_ready_policy_ask_nobody_and_stop_at_the_sum():
    world = paying_host.Payers()
    wallet_id, network = world.wallet.wallet_id, world.network
    edge = network.link(world.first, network.node(), base_msat=5_000, ppm=0)
    give(world, wallet_id, 200 * 15 + 14, ["node0"])

    def order():
        request = SHOP.request(OFFER, 10_000)
        reply = network.offer_invoice(SHOP, request, world.now_s, paths=[network.pay_path(edge)])
        return world.order("lni1" + bolt11.bytes_words(reply), max_fee_msat=5_000)

    ends = world.settle_orders(*(order() for _ in range(200)))
    assert [end.sent_msat for end in ends] == [15_000] * 200
    world.check_rest()
    assert left(world.node("node0"), wallet_id) == 14
    beyond, tickets = order(), world.node("node0").signing.tickets
    world.send_orders(beyond)
    world.wait(lambda: beyond[0] in tickets.whole)
    assert tickets.whole[beyond[0]].judgement.asks_owner
    world.owners_say(beyond, yes=True, names=["node0"])
    assert world.settle_orders(beyond)[0].preimage
    assert not blamed(audit_of(world))


def test_a_stream_gets_one_warning_of_a_repeat():
    world = granted(40, "", names=["node0"])
    assert drained_msat(world, 10_000, 0, tries=4) == 40_000
    node = world.members[0].node
    for known in ("this device signed", "also waits"):
        world.nodes.advance(1_000)
        order = ordered(world, 10_000)
        assert world.tags(order, [0]) == {UNDECIDED}
        [line] = precedents_at_node(
            node, node.signing.tickets.whole[order.payment.id], world.nodes.now.wall_ms
        )
        assert line.startswith("REPEAT: ") and known in line and "twice" not in line


@pytest.mark.parametrize("is_back", [True, False])
def test_the_successors_of_a_restored_member_ask_until_their_policy_changes(is_back):
    """Members that were never restored stand in for the successors."""
    world = Payers(3, 4, text := ASKS.replace("ask", "approve"))

    def tags_after_renewal(old, new):
        node, seat = world.members[old].node, world.members[new].seat
        disk = world.members[old].seat.disk
        for record in moved_grants(
            node, node.judge, [world.wallet_id], seat.identity, world.nodes.now, disk
        ).given:
            world.members[new].node.judge.apply(read(record), record.wallet_id)
        return world.tags(ordered(world, 5_000), [new])

    assert tags_after_renewal(3, 2) == {None}
    copy = list(world.members[3].seat.disk)
    give(world.nodes, world.wallet_id, 1, [world.members[3].name])
    lose(world.members[3], copy)
    if is_back:
        bring_back(world, world.members[3])
    assert tags_after_renewal(3, 2) == tags_after_renewal(2, 1) == {UNDECIDED}
    assert world.tags(world.order(), [1]) == {None}
    world.nodes.advance(1_000)
    world.nodes.answer(world.members[1].name, PolicyProposed(f"{text}# checked", world.wallet_id))
    assert world.tags(ordered(world, 5_000), [1]) == {None}
