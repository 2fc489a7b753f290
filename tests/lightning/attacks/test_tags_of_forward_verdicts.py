"""For each rule by which members judge a forward, a hostile host and peers that only this rule stops."""

from worlds.forwarding_members import OFF, Forwarders
from worlds.paying_log import FEE_MSAT
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from policy.judging.lightning import channel_tags as tags


def adding(world, forward):
    def strike():
        state = world.apply(world.sending(forward, world.judged(forward)))
        assert [htlc.msat for htlc in state.channel(forward.channel).theirs[-1].balances.htlcs] == [
            forward.msat
        ]

    return strike


def forward_through_a_wallet_that_never_allowed_it():
    world = Forwarders()
    world.set_policy(OFF)
    return adding(world, world.start())


def put_most_of_our_balance_where_the_peer_can_pin_it():
    world = Forwarders(open_sats=10_000)
    return adding(world, world.start(world.incoming(180_000_000 + 100 * FEE_MSAT), msat=180_000_000))


def pay_out_an_htlc_that_the_incoming_peer_can_take_back():
    world = Forwarders()
    forward = world.start()
    world.see(forward.incoming.expiry)
    return adding(world, forward)


def forward_while_an_electrum_server_can_strip_the_preimage():
    world = Forwarders()
    world.see(witnesses=False)
    return adding(world, world.start())


ATTACKS = [
    Attack(tags.NO_ROUTING, forward_through_a_wallet_that_never_allowed_it),
    Attack(tags.ROUTING_RANGE, put_most_of_our_balance_where_the_peer_can_pin_it),
    Attack(tags.ROUTING_IN_TIME, pay_out_an_htlc_that_the_incoming_peer_can_take_back),
    Attack(tags.ROUTING_WITNESSES, forward_while_an_electrum_server_can_strip_the_preimage),
]


@each_of(ATTACKS)
def test_only_its_rule_about_verdicts_on_forwards_stops_the_attack(attack):
    check_only_its_rule_stops(attack)
