"""What one member acknowledges, signs and opens, also as a sleeper, on a rival entry and after a restart."""

from itertools import combinations

import pytest
from msgspec.structs import replace
from worlds.channel_log import World, tag_of
from worlds.nested import fresh

from lightning.log import promises
from lightning.log.promises import BEHIND, Promises
from lightning.log.state import State
from lightning.log.steps import FactKind, Rename
from lightning.log.tags import Tag
from lightning.values import decode, encode


@pytest.fixture
def world():
    return World().open()


def renaming(world, ids=None):
    return Rename(world.channel.id, world.named(ids=ids))


def test_a_member_acknowledges_one_entry_for_each_height(world):
    member, entry, rival = world.members[0], world.entry(), world.entry(renaming(world))
    ack = member.acknowledge(entry)
    member.open_exit(world.channel)
    member.restart()
    stored = len(member.stored)
    assert tag_of(member.acknowledge, rival) == tag_of(member.acknowledge, world.entries[0]) == Tag.LOG_ORDER
    assert member.acknowledge(entry) == ack and len(member.stored) == stored


def test_the_next_entry_brings_the_certificate_of_the_last(world):
    world.commit(told=())
    world.commit(told=())
    assert {member.promises.state.height for member in world.members} == {world.state.height - 1}


def test_a_sleeper_takes_the_newest_certified_state_and_never_an_older_one(world):
    sleeper, old = world.members[3], (world.state, world.certificate)
    for _ in range(2):
        world.commit(world.take(), by=(0, 1, 2))
    assert tag_of(sleeper.acknowledge, world.entry()) == BEHIND
    forged = replace(world.state, used_ids=())
    assert tag_of(sleeper.catch_up, forged, world.certificate) == Tag.LOG_CERTIFICATE
    world.tell([3])
    sleeper.catch_up(*old)
    assert sleeper.promises.state == world.state
    world.commit(by=(1, 2, 3))


def test_at_one_height_the_certified_entry_wins(world):
    member, channel_id = world.members[3], world.channel.id
    member.acknowledge(world.entry(world.take()))
    assert member.promises.current_lock(channel_id) == 1
    world.commit(renaming(world), by=(0, 1, 2))
    assert tag_of(promises.accept_certificate, world.group, member.promises, world.certificate) == BEHIND
    world.tell([3])
    assert (member.promises.current_lock(channel_id), member.promises.pending) == (0, None)


def test_a_signer_makes_one_nonce_for_a_lock_ever(world):
    member, step = world.members[3], renaming(world, (1, 2, 3))
    member.acknowledge(world.entry(step))
    assert member.promises.last.nonces == ((world.channel.id, 2),)
    world.commit(by=(0, 1, 2), told=world.everyone)
    member.restart()
    world.commit(step)
    assert [bool(member.promises.last.nonces) for member in world.members] == [False, True, True, False]


def test_a_signer_that_slept_through_its_naming_makes_no_nonce_later(world):
    world.commit(renaming(world, (1, 2, 3)), by=(0, 1, 2), told=world.everyone)
    world.commit()
    assert not world.members[3].nonces


def test_only_certified_signers_presign(world):
    offered = world.offered()

    def tag(member, *before):
        return tag_of(promises.presign, world.group, world.members[member].promises, member, before, offered)

    assert (tag(0), tag(3), tag(0, renaming(world))) == (None, Tag.SIGNERS, Tag.SIGNERS)


def test_a_secret_is_released_once_its_revocation_is_certified_and_until_the_next(world):
    first = world.channel.ours[0]
    world.commit(world.take(), told=())
    second = world.channel.ours[1]
    assert tag_of(world.members[0].release, world.channel, first) == Tag.NOT_CLOSED
    world.tell(world.everyone)
    assert world.secret(first) and not world.secret(second)
    world.commit()
    assert world.secret(first, (1, 2, 3)) and not world.secret(second)


def test_a_certificate_with_more_vouches_replaces_one_with_fewer(world):
    first = world.channel.ours[0]
    world.members[0].open_exit(world.channel)
    world.commit(world.take(), told=())
    full, weak = world.certificate, replace(world.certificate, acks=world.certificate.acks[:3])
    for certificate, is_released in ((weak, False), (full, True), (weak, True)):
        world.certificate = certificate
        world.tell(world.everyone)
        assert bool(world.secret(first)) == is_released


def test_a_sleeper_that_opened_an_old_lock_vouches_again(world):
    world.commit(world.take(), by=(0, 1, 2))
    assert world.members[3].open_exit(world.channel)[0].number == 0
    world.tell([3])
    world.commit(world.take(), by=(1, 2, 3))
    assert world.secret(world.channel.ours[0])


def test_a_member_lists_a_channel_while_it_has_opened_a_later_lock(world):
    member, entry = world.members[3], world.entry(world.take())
    beneath = world.state
    assert member.open_exit(world.channel, shown=entry)[0].number == 1
    world.commit(renaming(world), by=(0, 1, 2), told=world.everyone)
    member.restart()
    (opened,) = member.promises.opened
    assert (opened.beneath, opened.entry) == (beneath, entry)
    assert promises.listed(member.promises) == (world.channel.id,)
    world.commit(world.take())
    assert promises.listed(member.promises) == ()


def test_a_member_that_signed_a_close_lists_the_channel_for_ever(world):
    member = world.members[3]
    member.store(promises.CloseSigned(world.channel.id))
    for _ in range(2):
        world.commit(world.take())
        assert world.certificate.acks[3].listed == (world.channel.id,)


def test_members_on_rival_entries_agree_on_an_exit(world):
    take = world.take()
    entry, newest = world.entry(take), world.apply(take).channels[0].ours[1]
    world.members[0].acknowledge(entry)
    for i in (1, 2):
        world.members[i].acknowledge(world.entry())
    invalid = world.entry(replace(take, presignature=fresh()))
    assert tag_of(world.members[1].open_exit, world.channel, shown=invalid) == Tag.NEW_COMMITMENT_SIGNED
    assert not world.exit_tx(newest, world.exit_openings(newest, (0, 1, 2)))
    assert world.exit_tx(newest, world.exit_openings(newest, (0, 1, 2), entry))


@pytest.mark.parametrize(("t", "n"), [(2, 3), (3, 4)])
def test_every_quorum_exits_after_a_restart(t, n):
    world = World(t, n).open()
    world.peer.add()
    world.receive()
    ours = world.channel.ours[1]
    for member in world.members:
        before = member.promises
        member.restart()
        assert member.promises == before == decode(encode(before), Promises)
    for quorum in combinations(range(n), t):
        assert len(world.exit_tx(ours, world.exit_openings(ours, quorum)).outputs) == 5
    assert not world.exit_tx(ours, world.exit_openings(ours, range(t - 1)))
    assert len(world.members[0].promises.opened) == 1


def test_a_resolved_channel_is_forgotten(world):
    member, channel = world.members[0], world.channel
    world.close()
    member.open_exit(channel)
    world.commit(world.seen(FactKind.CLOSED), world.seen(FactKind.RESOLVED))
    assert replace(member.promises, state=State(), certificate=None, last=None) == Promises()
    assert tag_of(member.open_exit, channel) == Tag.LOG_STEP
