"""For each rule by which members judge a payment, a hostile host with a stolen client that only this rule stops."""

from worlds.channel_members import HOST, TIP
from worlds.nested import fresh
from worlds.paying_members import DAY_MS, PAYEE, Payers, node_key, policy
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from cluster.features.channels.protocol.members.payment_orders import AskLapsed, AskPayment
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.requests.intents import sign_intent
from cluster.signer.node.owner_commands import Freeze
from lightning.log.certificates import check_verdicts
from lightning.log.steps import Lapsed, Pay
from policy.judging.lightning import channel_tags as tags
from policy.judging.tags import QUORUM_NODES
from taproot import OutPoint

ANYTHING = policy("{name: all, when: {pays_only: anyone}, then: approve}")


def approved(world, order):
    """Return the step with every member's verdict, or raise the first refusal."""
    return Pay(order.payment, tuple(each.ask(AskPayment(order.request)).verdict for each in world.members))


def paying(world, *amount, **changes):
    """Return the attack that brings an approved payment into the log. A refusal is final, so each try is new."""

    def strike():
        order = world.order(*amount, **changes)
        assert world.apply(approved(world, order)).paying(order.payment.id).is_approved

    return strike


def pay_what_the_client_ordered_in_another_cluster():
    world = Payers()
    world.nodes._senders["client"] = MessageSigner(
        world.nodes.seats["client"].identity, fresh(), fresh()[:16]
    )
    return paying(world)


def take_the_money_as_a_routing_fee():
    return paying(Payers(), cap=40_000_000)


def lock_the_money_for_a_year():
    return paying(Payers(), last_block=TIP + 52_560)


def pay_an_invoice_that_its_payee_no_longer_honours():
    world = Payers()
    invoice = world.invoice(100_000, life_s=60)
    world.nodes.advance(61_000)
    return paying(world, invoice=invoice)


def pay_again_when_the_peer_has_the_preimage():
    world = Payers()
    first = world.order()
    approved(world, first)
    world.succeed(first)
    return paying(world, invoice=first.invoice)


def use_up_the_budget_by_a_payment_that_can_never_end():
    world = Payers()
    order = world.order(50_000, cap=0, ahead=0)
    world.commit()

    def strike():
        approved(world, order)
        world.commit()
        assert world.used() == (50_000, 1, 0)

    return strike


def prove_that_a_payment_in_the_log_has_lapsed():
    world = Payers()
    order = world.order(ahead=0)
    world.commit(approved(world, order))

    def strike():
        verdicts = [member.ask(AskLapsed(order.request)).verdict for member in world.members]
        check_verdicts(world.group, Lapsed(order.payment), verdicts)
        assert world.state.paying(order.payment.id).is_approved

    return strike


def pass_off_a_question_under_a_listed_policy_as_an_approval():
    """Member 0 counts member 1 only under a policy that asks its owner, which member 1 then replaces."""
    world = Payers(text=ANYTHING.replace("then: approve", "then: ask"))
    strict, lax, other = world.members
    digest = lax.node.policies.profiles.profile_for(world.wallet_id).digest.hex()
    world.adopt(
        strict, ANYTHING.replace("approve", f'approve, quorum: {{policies: {{role1: ["{digest}"]}}}}')
    )
    world.adopt(other, ANYTHING)
    order = world.order()
    shown = world.approvals(order, world.everyone)
    world.adopt(lax, ANYTHING)

    def strike():
        first = strict.ask(AskPayment(order.request, shown)).verdict
        step = Pay(order.payment, (first, *world.pay(order, (1, 2)).verdicts))
        assert world.apply(step).paying(order.payment.id).is_approved

    return strike


# The rules that payments share with transactions.


def beyond(tag, old, new, *, paid_before=False):
    """Return the attack that pays 100 sat with a fee cap of 5 sat, when the policy has `new` in place of `old`."""

    def exceed_the_limit():
        world = Payers(text=ANYTHING.replace(old, new))
        if paid_before:
            approved(world, world.order(invoice=world.invoice(100_000, node_key(8))))
        return paying(world)

    return Attack(f"policy-{tag}", exceed_the_limit)


def over_budget(measure, most):
    limit = f"velocity: [{{window: 24h, {measure}: {most}, per: kind}}]"
    return beyond(f"velocity-{measure}", "velocity: unlimited", limit, paid_before=True)


def intending(tag, *, signer="client", sats=100, fee_sats=5, life_ms=DAY_MS // 2, paid_before=False):
    """Return the attack that pays 100 sat with a fee cap of 5 sat, under an intent with these terms."""

    def misuse_an_intent():
        world = Payers(text=f"{ANYTHING}intents: required")
        nodes, now_ms = world.nodes, world.nodes.now.wall_ms
        device = MessageSigner(nodes.seats[signer].identity, nodes.roster.cluster_id, fresh()[:16])
        terms = {"max_fee_sats": fee_sats, "made_at_ms": now_ms, "expires_at_ms": now_ms + life_ms}
        intent = sign_intent(
            device, world.wallet_id, OutPoint(fresh(), 0), ((PAYEE, sats),), nonce=fresh(), **terms
        )
        nodes.advance(2_000)
        if paid_before:
            approved(world, world.order(intent=intent))
        return paying(world, intent=intent)

    return Attack(f"policy-{tag}", misuse_an_intent)


def pay_from_a_frozen_wallet():
    world = Payers()
    for member in world.members:
        world.nodes.answer(member.name, Freeze(world.wallet_id))
    return paying(world)


SHARED = [
    Attack(tags.FROZEN, pay_from_a_frozen_wallet),
    beyond("receive-only", "limits:", "receive_only: true\nlimits:"),
    beyond("network", "network: regtest", "network: signet"),
    beyond("fee-max", "fee: {", "fee: {max: 4sat, "),
    beyond("fee-share", "max_share: unlimited", "max_share: 4%"),
    beyond("amount-sent", "sent: unlimited", "sent: 99sat"),
    beyond("amount-total", "sent: unlimited", "sent: unlimited, total: 104sat"),
    beyond("amount-output", "sent: unlimited", "sent: unlimited, output: 99sat"),
    beyond("amount-share", "sent: unlimited", "sent: unlimited, share: 50%"),
    beyond("amount-keep", "sent: unlimited", "sent: unlimited, keep: 1btc"),
    beyond("blocks-between", "  velocity:", "  pace: {min_blocks: 1}\n  velocity:", paid_before=True),
    over_budget("sum", "209sat"),
    over_budget("count", 1),
    over_budget("fees", "9sat"),
    over_budget("recipients", 1),
    beyond("intent", "limits:", "intents: required\nlimits:"),
    intending("intent-device", signer=HOST),
    intending("intent-match", sats=99),
    intending("intent-fee", fee_sats=4),
    intending("intent-expired", life_ms=1_000),
    intending("intent-spent", paid_before=True),
]
ATTACKS = [
    Attack(tags.PAYMENT_REQUEST, pay_what_the_client_ordered_in_another_cluster),
    Attack(tags.PAYMENT_FEE, take_the_money_as_a_routing_fee),
    Attack(tags.PAYMENT_EXPIRY, lock_the_money_for_a_year),
    Attack(tags.INVOICE_EXPIRED, pay_an_invoice_that_its_payee_no_longer_honours),
    Attack(tags.INVOICE_TWICE, pay_again_when_the_peer_has_the_preimage),
    Attack(tags.PAYMENT_HEIGHT, use_up_the_budget_by_a_payment_that_can_never_end),
    Attack(tags.PAYMENT_LAPSED, prove_that_a_payment_in_the_log_has_lapsed),
    Attack(QUORUM_NODES, pass_off_a_question_under_a_listed_policy_as_an_approval),
    *SHARED,
]


@each_of(ATTACKS)
def test_only_its_rule_about_payments_stops_the_attack(attack):
    check_only_its_rule_stops(attack)
