"""For each further rule about openings on mainnet, a hostile host that only this rule stops."""

from functools import partial

from worlds.channel_members import OTHER
from worlds.mainnet_channels import MainnetCluster
from worlds.oracles import chain_section
from worlds.removed_rules import Attack, check_only_its_rule_stops, each_of

from cluster.features.channels.signer.addresses import Listening
from policy.judging.lightning import channel_tags as tags


def opening(world, *names, **terms):
    return partial(world.get_approved, world.offer(**terms), *names)


def open_a_channel_under_the_ready_policy():
    return opening(MainnetCluster(books=0).linked())


def deal_on_the_device_of_the_host():
    return opening(MainnetCluster(books=0).cap().trust_all_dealers().linked(), dealer="coord-client")


def deal_on_the_device_of_the_new_host():
    world = MainnetCluster(books=0).cap().trust_all_dealers().linked()
    world.get_approved(world.offer(dealer="spare-client"))
    world.hand_to(OTHER)
    return opening(world, dealer="spare-client")


def open_a_channel_while_one_member_listens():
    world = MainnetCluster(books=0).cap().configure("node0")
    world.wait(lambda: not any(world.standing(name).silent for name in world.node_names))
    return opening(world)


def open_a_channel_past_the_member_whose_oracles_can_be_silenced():
    world = MainnetCluster(3, 4, books=0).cap().linked(node3=Listening("", False))
    return opening(world, "node0", "node1", "node2")


def hold_enough_oracle_keys_as_the_new_host():
    world = MainnetCluster(books=0).cap().linked()
    world.edit_policy("limits:", f"{chain_section(('node0', OTHER, 'far'), 2, 'filters')}\nlimits:", "node2")
    world.get_approved(world.offer())
    world.hand_to(OTHER)
    return opening(world)


ATTACKS = [
    Attack(tags.TOTAL, open_a_channel_under_the_ready_policy),
    Attack(tags.DEALER, deal_on_the_device_of_the_host),
    Attack(tags.DEALER, deal_on_the_device_of_the_new_host),
    Attack(tags.LINKS, open_a_channel_while_one_member_listens),
    Attack(tags.ORACLES, open_a_channel_past_the_member_whose_oracles_can_be_silenced),
    Attack(tags.ORACLES, hold_enough_oracle_keys_as_the_new_host),
]


@each_of(ATTACKS)
def test_only_its_rule_on_mainnet_stops_the_attack(attack):
    check_only_its_rule_stops(attack)
