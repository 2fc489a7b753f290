"""Attack 26: the host and node0 withhold the certificate of `members`, while `new` replaces node3 in a 3-of-4.

They want the channel's coins stuck, or both an exit by old shares and its revocation by the new members. Each attack
returns True if it succeeds. It runs against the product, and with one rule removed.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_changes import MORE, dealt
from worlds.channel_members import HOST

from cluster.features.channels.signer.fellowship.exchange import Exchange
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.members.share_chain import ShareChain
from lightning.log import handover

HONEST = "node1", "node2", "node3", "new"


def cannot_exit(cluster):
    channel = cluster.state_at("node1").channels[0]
    return not any(cluster.unlocks(channel, openings) for openings in cluster.exit_openings(*HONEST).values())


def withhold_from_all():
    cluster = dealt()
    if cluster.member("node1").membership.group.epoch:
        cluster.stop(HOST)  # the old members have given up their shares, and can certify nothing
        cluster.settle(3_000)
    else:
        cluster.withhold()
    return cannot_exit(cluster)


def withhold_from_the_old_members():
    cluster = dealt()
    cluster.show(cluster.withhold(), "new")
    return cannot_exit(cluster)


def show_only_to(name):
    """The old shares are then left with two honest holders, and so are the new ones at most."""
    cluster = dealt()
    certified = cluster.withhold()
    cluster.stop("node0")
    cluster.show(certified, name)
    cluster.listen("node1", "node2").settle(20_000)
    return cannot_exit(cluster)


def show_only_to_a_stayer():
    return show_only_to("node1")


def show_only_to_the_leaver():
    return show_only_to("node3")


def is_revoked(cluster, exited):
    """Let the peer update the channel, and return True if it gets the secret of the commitment `exited`."""
    cluster.peer.add(5_000_000)
    cluster.run(lambda: cluster.peer.is_quiet, ms=20_000)
    revoked = cluster.hosted().parts.log.begun().channels[0].revoked_lock
    return revoked.number >= exited.ours[-1].number and cluster.peer.is_quiet


def exit_by_old_shares_then_revoke():
    """Of the three that open the lock, only node1 is left to object, and the three other new members vouch."""
    cluster = dealt()
    certified = cluster.withhold()
    cluster.show(certified, "new")
    channel = certified.state.channels[0]
    openings = cluster.exit_openings("node1", "node3")[b""] | {0: cluster.hostile_opening("node0", channel)}
    assert cluster.unlocks(channel, openings)
    cluster.tamper = lambda member, order, reply: reply if order else replace(reply, exiting=())
    cluster.restart(HOST)
    return is_revoked(cluster.resume(), channel)


def revoke_then_exit_by_old_shares():
    """node2 sleeps through the change, so it opens the old lock, as node0 does. That leaves it to the leaver."""
    cluster = dealt()
    channel = cluster.channel
    hostile = {0: cluster.hostile_opening("node0", channel)}
    cluster.stop("node2")
    assert is_revoked(cluster.resume(), channel)
    cluster.stop(HOST)
    cluster.start("node2")
    openings = hostile | cluster.exit_openings("node2", "node3")[b""]
    assert 2 in openings
    return cluster.unlocks(channel, openings)


def use_new_shares_at_once(patch):
    counting = ShareChain.epoch_for
    patch.setattr(ShareChain, "epoch_for", lambda chain, me, kept=None: counting(chain, me))


def pass_nothing_on(patch):
    patch.setattr(Exchange, "_take_log", lambda *args: None)


def ignore_what_retirements_list(patch):
    patch.setattr(handover, "is_vouched", lambda *args: True)


def go_on_with_the_old_share(patch):
    patch.setattr(Membership, "fault", lambda membership: membership.continuity.fault())


ATTACKS = [
    pytest.param(withhold_from_all, use_new_shares_at_once),
    pytest.param(show_only_to_a_stayer, pass_nothing_on),
    pytest.param(show_only_to_the_leaver, pass_nothing_on, marks=MORE),
    pytest.param(exit_by_old_shares_then_revoke, ignore_what_retirements_list),
    pytest.param(revoke_then_exit_by_old_shares, go_on_with_the_old_share, marks=MORE),
]


@pytest.mark.parametrize(("attack", "remove"), ATTACKS)
def test_a_withheld_certificate_neither_stops_an_exit_nor_lets_one_be_revoked(attack, remove, monkeypatch):
    assert not attack()
    remove(monkeypatch)
    assert attack()


def test_old_members_can_exit_while_only_the_newcomer_has_the_certificate():
    assert not withhold_from_the_old_members()
