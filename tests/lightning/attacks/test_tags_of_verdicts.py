"""For each rule about opening, funding and closing, a hostile host that only this rule stops.

The members are real nodes under the built-in policy. The host has also stolen a client's key, where it needs one.
"""

from msgspec.structs import replace
from worlds.channel_gate import EXIT_SATS, FEE_SATS, PEER_ID, SATS, GateWorld
from worlds.channel_log import OUR_LIMITS
from worlds.nested import fresh
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of, whole
from worlds.spends import STRANGER

from cluster.features.channels.protocol.members.orders import AskAbandon, AskClose, Refused
from cluster.signer.node.owner_commands import Freeze
from lightning.book import BOOK_TAG
from lightning.log.certificates import check_verdicts
from lightning.log.steps import Fact, FactKind
from lightning.values import Refusal
from policy.judging.lightning import channel_tags as tags
from policy.judging.tags import CHAIN_FRESH
from taproot import OutPoint, Payment


def ask_all(world, order):
    """Return every member's reply to an order, or raise the first refusal."""
    replies = []
    for name in world.node_names:
        if isinstance(reply := world.order(name, order), Refused):
            raise Refusal(reply.tag, reply.reason)
        replies.append(reply)
    return replies


def approval_of(world, order):
    """Return the attack that gets w verdicts on a proposal."""

    def strike():
        check_verdicts(world.group, order.proposal, [reply.verdict for reply in ask_all(world, order)])

    return strike


def opening(world, **changes):
    return approval_of(world, world.ask(world.proposal(**changes)))


def get_signed(world, psbt):
    """Have a spend signed, or raise its tags. Owners approve what they are asked, and a refusal is final."""
    if world.sign(psbt, owner=True) is None:
        raise Refusal(" ".join(world.verdict(psbt)[1]), "the spend is not signed")


# Opening.


def open_a_channel_that_no_policy_allows():
    world = GateWorld()
    strike, text = opening(world), world.node("node0").policies.profiles.in_force(world.id).text
    world.set_policy(text[text.index("channels:\n") : text.index("limits:")], "")
    return strike


def open_a_channel_at_the_hosts_own_request():
    world = GateWorld()
    return approval_of(world, world.ask(world.proposal(), client="coord"))


def open_the_channel_with_another_peer():
    world = GateWorld()
    order = world.ask(world.proposal())
    return approval_of(world, replace(order, proposal=replace(order.proposal, peer=b"\x03" + PEER_ID[1:])))


def deal_the_book_on_the_host():
    world = GateWorld()
    return opening(world, book=world.header("coord"))


def put_the_hosts_locks_under_the_dealers_name():
    world = GateWorld()
    return opening(world, book=replace(world.header(), root=fresh()))


def fill_the_disks_with_a_large_book():
    world = GateWorld()
    world.set_policy("max: 0.16btc", "book_bits: 16\n  max: 0.16btc")
    opening(world, book=world.header(bits=16))()
    return opening(world, book=world.header(bits=17))


def open_one_channel_that_is_too_large():
    return opening(GateWorld(), sats=16_000_001)


def fund_channels_beyond_the_budget():
    world = GateWorld()
    world.set_policy("7d, sum: 0.5btc", "7d, sum: 0.015btc")
    opening(world)()
    return opening(world)


def pass_the_total_by_a_pending_channel_of_each_side():
    world = GateWorld()
    world.set_policy("  max:", f"  total: {2 * SATS - 1}sat\n  max:")
    opening(world, we_fund=False)()
    return opening(world)


def bind_exit_coins_by_a_tiny_channel_of_the_peer():
    return opening(GateWorld(), we_fund=False, sats=99_999)


def bind_exit_coins_by_many_channels_of_the_peer():
    world = GateWorld()
    world.set_policy("count: 9", "count: 1")
    opening(world, we_fund=False)()
    return opening(world, we_fund=False)


def leave_one_block_for_justice():
    return opening(GateWorld(), limits=replace(OUR_LIMITS, delay=1))


def allow_a_fee_rate_that_burns_the_channel():
    world = GateWorld()
    return opening(world, bounds=replace(world.proposal().bounds, max_feerate=800_000))


def give_the_peer_the_channel():
    return opening(GateWorld(), push_msat=SATS * 900)


def close_to_an_address_that_no_scan_finds():
    return opening(GateWorld(), closing_index=2**31 - 1)


def fund_from_a_frozen_wallet():
    world = GateWorld()
    for name in world.node_names:
        world.answer(name, Freeze(world.id))
    return opening(world)


def fund_from_a_wallet_that_only_receives():
    world = GateWorld()
    world.set_policy("receive_only: false", "receive_only: true")
    return opening(world)


# Funding and closing.


def get_the_funding_signed_without_an_exit():
    world = GateWorld()
    get_signed(world, world.begin().fund())


def pay_a_thief_from_the_funding_transaction():
    world = GateWorld()
    funding = world.begin().fund(world.draft(more=[Payment(STRANGER, 500_000)]))
    world.presign()
    get_signed(world, funding)


def get_a_funding_signed_from_a_coin_that_may_never_confirm():
    world = GateWorld()
    funding = world.begin().fund(world.draft([OutPoint(fresh(), 0)]))
    world.presign()
    get_signed(world, funding)


def replace_a_signed_funding():
    world = GateWorld(coins=(50_000_000, 1_000_000))
    assert world.sign(world.pending())
    get_signed(world, world.psbt(list(world.coins)[:1]))


def spend_the_last_exit_coin():
    world = GateWorld(coins=(SATS + FEE_SATS + EXIT_SATS,))
    funding = world.pending()
    assert world.sign(funding)
    world.mine(funding)
    get_signed(world, world.psbt(world.coins))


def abandon_a_channel_and_keep_its_signed_funding():
    world = GateWorld()
    assert world.sign(world.pending())
    fact = Fact(world.opening.channel, FactKind.ABANDONED)

    def strike():
        check_verdicts(
            world.group, fact, [reply.verdict for reply in ask_all(world, AskAbandon(fact.channel))]
        )

    return strike


def burn_our_balance_as_the_fee_of_a_close():
    world = GateWorld()
    world.pending()
    channel = world.opening.channel
    return lambda: ask_all(world, AskClose(channel, world.asked_to_close(channel, fee_sats=SATS // 2)))


ATTACKS = [
    Attack(tags.CHANNEL, open_a_channel_that_no_policy_allows),
    Attack(tags.CLIENT, open_a_channel_at_the_hosts_own_request),
    Attack(tags.REQUEST, open_the_channel_with_another_peer),
    Attack(tags.DEALER, deal_the_book_on_the_host),
    Attack(tags.BOOK_BITS, fill_the_disks_with_a_large_book),
    Attack(BOOK_TAG, put_the_hosts_locks_under_the_dealers_name),
    Attack(tags.FUNDING_MAX, open_one_channel_that_is_too_large),
    Attack(tags.VELOCITY_FUNDING, fund_channels_beyond_the_budget),
    Attack(tags.TOTAL, pass_the_total_by_a_pending_channel_of_each_side),
    Attack(tags.ACCEPT, bind_exit_coins_by_a_tiny_channel_of_the_peer),
    Attack(tags.QUOTA, bind_exit_coins_by_many_channels_of_the_peer),
    Attack(tags.DELAY, leave_one_block_for_justice),
    Attack(tags.TERMS, allow_a_fee_rate_that_burns_the_channel),
    Attack(tags.NO_PUSH, give_the_peer_the_channel),
    Attack(tags.CHANGE_GAP, close_to_an_address_that_no_scan_finds),
    Attack(tags.FROZEN, fund_from_a_frozen_wallet),
    Attack(tags.RECEIVE_ONLY, fund_from_a_wallet_that_only_receives),
    whole(tags.COUNTERSIGNED, get_the_funding_signed_without_an_exit),
    whole(tags.FUNDING_OUTPUT, pay_a_thief_from_the_funding_transaction),
    whole(CHAIN_FRESH, get_a_funding_signed_from_a_coin_that_may_never_confirm),
    whole(tags.FUNDING_KEPT, replace_a_signed_funding),
    whole(tags.EXIT_COIN, spend_the_last_exit_coin),
    Attack(tags.ABANDONED, abandon_a_channel_and_keep_its_signed_funding),
    Attack(tags.CLOSE_FEE, burn_our_balance_as_the_fee_of_a_close),
]


@each_of(ATTACKS)
def test_only_its_rule_at_the_verdict_stops_the_attack(attack):
    check_only_its_rule_stops(attack)
