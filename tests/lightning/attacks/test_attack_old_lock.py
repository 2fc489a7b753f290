"""Attack 1: the host, the peer and member 0 ask a sleeper or a restored member for the lock of a revoked commitment.

Each attack returns True if it gets both the secret and the signature of one commitment. It runs against real nodes
of a 3-of-4, and with one rule removed.
"""

import pytest
from msgspec.structs import replace
from worlds.channel_log import tag_of
from worlds.channel_returns import bring_back, lose, with_hostile_member

from cluster.features.channels.protocol.members import orders
from cluster.features.channels.signer import following
from cluster.features.channels.signer.storing.continuity import Continuity
from lightning.log import promises, returning
from lightning.log.certificates import certificate_of
from lightning.log.steps import Rename


def revoked_without_member_3(world):
    """Revoke the first commitment while member 3 sleeps. Return it."""
    first = world.channel.ours[0]
    world.commit(world.take(), by=(0, 1, 2))
    assert world.secret(first, (0, 1, 2))
    return first


def exits_with(world, ours):
    return bool(world.exit_tx(ours, world.exit_openings(ours, world.everyone)))


def ask_a_sleeper():
    world = with_hostile_member()
    first = revoked_without_member_3(world)
    assert world.exit_openings(first, (0, 3)).keys() == {0, 3}
    return exits_with(world, first)


def ask_a_sleeper_and_a_restored_member():
    world = with_hostile_member()
    disk = list(world.members[1].seat.disk)
    first = revoked_without_member_3(world)
    lose(world.members[1], disk)
    return exits_with(world, first)


def restore_a_disk_from_just_after_a_return():
    """The log has a `back` step of the member, and the state with it is old by now."""
    world = with_hostile_member()
    member = world.members[1]
    lose(member, member.seat.disk[:-1])
    disk = list(member.seat.disk)
    bring_back(world, member)
    world.commit(Rename(world.channel.id, world.named()))
    for _ in range(2):
        world.commit(world.take())
    ours, old = world.channel.ours[-1], orders.CatchUp(world.state, world.certificate)
    world.commit(world.take(), by=(0, 1, 2))
    assert world.secret(ours, (0, 1, 2))
    lose(member, disk)
    member.ask(old)
    return exits_with(world, ours)


def open_forget_and_vouch(*, is_next=False):
    """Members 0, 1 and 2 open a lock. Member 1 forgets that, comes back, and is asked to vouch with 0 and 3."""
    world = with_hostile_member()
    member, disk = world.members[1], list(world.members[1].seat.disk)
    take = world.take(next_signers=(0, 2, 3))
    ours = world.apply(take).channels[0].ours[int(is_next)]
    # Member 2 opens the next lock only later, so that it can still vouch for the current one.
    openings = world.exit_openings(ours, (0, 1), world.entry(take) if is_next else None)
    lose(member, disk)
    bring_back(world, member)
    if is_next:
        world.commit(take)
    assert world.exit_tx(ours, openings | world.exit_openings(ours, (2,)))
    world.commit(world.take() if is_next else take)
    return bool(world.secret(ours))


def open_the_next_forget_and_vouch():
    return open_forget_and_vouch(is_next=True)


def sign_a_close_forget_and_vouch():
    world = with_hostile_member()
    member, disk = world.members[1], list(world.members[1].seat.disk)
    first, take = world.channel.ours[0], world.take()
    assert world.close()
    lose(member, disk)
    bring_back(world, member)
    world.commit(take)
    return bool(world.secret(first))


def bring_two_members_back_on_an_old_state():
    """In a 2-of-3, members 1 and 2 have both lost records, and only the hostile one could say that the state is old."""
    world = with_hostile_member(2, 3)
    disks = [list(member.seat.disk) for member in world.members]
    first, old = world.channel.ours[0], (world.state, world.certificate)
    world.commit(world.take())
    assert world.secret(first)
    world.state, world.certificate = old
    steps = lose(world.members[1], disks[1]), lose(world.members[2], disks[2])
    entry, state = world.entry(*steps), world.apply(*steps)
    acks = [world.members[0].acknowledge(entry, state)]
    for member in world.members[1:]:
        if tag_of(member.ask, order := orders.Propose(entry, tuple(acks))) is None:
            acks.append(member.ask(order).ack)
    for member in world.members[1:]:
        member.refusal(orders.Certified(certificate_of(world.group, entry, state, acks)))
    return exits_with(world, first)


def lowest_live_lock(choices):
    channel = choices[0].channel
    return replace(choices[0], channel=replace(channel, ours=channel.ours[:1]))


def only_the_current(group, state, member, channel):
    last = returning.last_in_doubt(group, state, member, channel)
    return last is not None and channel.ours[-1].number < last


def any_return(group, state, member, _nonce):
    return returning.last_return(group, state, member) is not None


ATTACKS = [
    (ask_a_sleeper, promises, "choose_lock", lowest_live_lock),
    (ask_a_sleeper_and_a_restored_member, Continuity, "fault", lambda _: None),
    (restore_a_disk_from_just_after_a_return, returning, "is_back", any_return),
    (open_forget_and_vouch, returning, "is_in_doubt", lambda *_: False),
    (open_the_next_forget_and_vouch, returning, "is_in_doubt", only_the_current),
    (sign_a_close_forget_and_vouch, returning, "is_in_doubt", lambda *_: False),
    (bring_two_members_back_on_an_old_state, following, "check_others", lambda *_: None),
]


@pytest.mark.parametrize("attack", [row[0] for row in ATTACKS])
def test_an_old_exit_lock_stays_shut(attack):
    assert not attack()


@pytest.mark.parametrize(("attack", "module", "rule", "weakened"), ATTACKS)
def test_an_old_exit_lock_opens_without_its_rule(monkeypatch, attack, module, rule, weakened):
    monkeypatch.setattr(module, rule, weakened)
    assert attack()
