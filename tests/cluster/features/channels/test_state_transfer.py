"""A state in pieces, between hostile senders and receivers. Each attack also runs without the rule that stops it."""

from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_log import tag_of
from worlds.full_wallet import FullWallet

from assent._client.channels import fetching, listing
from cluster.errors import ClusterError
from cluster.features.channels.protocol.clients.requests import Request, Status
from cluster.features.channels.protocol.members import transfer
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces, notice_of
from cluster.features.channels.protocol.members.transfer import (
    KEEP_MS,
    MAX_KEPT,
    REPEAT_MS,
    Assembly,
    Receiver,
    Sender,
    Source,
)
from cluster.features.channels.signer.batches import MAX_REPLY_BYTES
from cluster.protocol.messages.kinds import KINDS, Kind
from lightning.log.pieces import MAX_PIECES, head_of
from lightning.log.state import Channel, State
from lightning.log.tags import Tag
from lightning.values import decode, encode

with_and_without = pytest.mark.parametrize("has_rule", [True, False])


@pytest.fixture(scope="module")
def world():
    return FullWallet()


@pytest.fixture
def _one_by_one(monkeypatch):
    monkeypatch.setattr(transfer, "PIECES_BYTES", 2)


def part_of(shown, *channels):
    return replace(notice_of(shown.certificate), head=head_of(shown.state), channels=channels)


def taker(world, receiver=None):
    return partial((receiver or Receiver()).take, world.group, State())


def sent(world, sender, newest, held):
    """Return the messages until a receiver has the state."""
    receiver, parts, messages = Receiver(), [sender.offer("to", newest, 0)], []
    while parts:
        messages.append(encode(parts[0]))
        ask, whole = receiver.take(world.group, held, "from", decode(messages[-1], Pieces))
        parts = sender.answer("to", decode(encode(ask), AskPieces), newest, 0)
    assert whole == newest and not receiver.assemblies
    return messages


def test_128_full_channels_of_7_members_travel_in_messages_that_fit(world):
    newest = world.certified(world.full)
    messages = sent(world, Sender(), newest, State())
    assert max(map(len, messages)) < MAX_REPLY_BYTES and sum(map(len, messages)) < 1.2 * len(encode(newest))


@pytest.mark.parametrize("removed", [None, "WHOLE_BYTES", "PIECES_BYTES", "channels", "accepted", "payments"])
def test_peers_that_fill_every_channel_make_no_message_too_large_for_a_sleeper(world, removed, monkeypatch):
    """Without a limit, or with one kind of piece in the head, a message of the catch-up cannot be sent."""

    def larger_head(state):
        head = head_of(state)
        return replace(head, shared=replace(head.shared, **{removed: getattr(state, removed)}))

    if removed in ("WHOLE_BYTES", "PIECES_BYTES"):
        monkeypatch.setattr(transfer, removed, 2**40)
    elif removed:
        monkeypatch.setattr(transfer, "head_of", larger_head)
    sender, newest = Sender(), world.certified(world.full)
    everything = AskPieces(newest.certificate.state_hash, places=tuple(range(MAX_PIECES)))
    messages = sender.offer("to", newest, 0), *sender.answer("to", everything, newest, 0)
    assert all(len(encode(each)) < KINDS[Kind.CHANNEL_ORDERS].cap for each in messages) == (removed is None)


def test_a_receiver_gets_only_what_it_lacks_and_later_changes_with_the_head(world):
    sender, first = Sender(), world.at(1).state
    second = replace(first.with_channel(world.at(2).state.channels[0]), height=2)
    third = replace(second.with_channel(world.at(3).state.channels[1]), height=3)
    for held, newest, counts in ((first, second, [0, 1]), (second, third, [1])):
        messages = sent(world, sender, world.certified(newest), held)
        assert [len(decode(data, Pieces).channels) for data in messages] == counts


@with_and_without
def test_pieces_of_two_heights_make_no_state(world, has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(Channel, "hash", property(lambda channel: channel.id))
    old, new, take = world.at(1), world.at(2), taker(world)
    mixed = old.state.channels[0], *new.state.channels[1:]
    ask, whole = take("liar", part_of(new, *mixed))
    assert (ask.places, whole) == ((0,), None) if has_rule else whole.state.channels == mixed


@with_and_without
def test_a_head_needs_its_own_valid_certificate(world, has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(transfer, "check_head", lambda *_: None)
    new, receiver = world.at(2), Receiver()
    mixed = replace(new, state=new.state.with_channel(world.at(1).state.channels[0]))
    too_few = replace(new, certificate=replace(new.certificate, acks=new.certificate.acks[:4]))
    for liar, forged in enumerate((mixed, too_few)):
        assert tag_of(taker(world, receiver), liar, part_of(forged)) == (
            Tag.LOG_CERTIFICATE if has_rule else None
        )
    assert bool(receiver.assemblies) != has_rule


@with_and_without
def test_a_withheld_piece_holds_up_no_other_sender(world, has_rule):
    take, honest, withheld = taker(world), world.at(1), world.at(2)
    take("liar", part_of(withheld, *withheld.state.channels[1:]))
    _, whole = take("honest" if has_rule else "liar", part_of(honest, *honest.state.channels))
    assert whole == (honest if has_rule else None)


@pytest.mark.usefixtures("_one_by_one")
@pytest.mark.parametrize("removed", [None, "the sender keeps its state", "the receiver finishes its head"])
def test_ever_newer_heads_do_not_keep_a_catch_up_from_ending(world, removed, monkeypatch):
    if removed == "the sender keeps its state":
        monkeypatch.setattr(transfer, "KEEP_MS", 0)
    elif removed:
        monkeypatch.setattr(Receiver, "is_busy_with", lambda *_: False)
    sender, take, states = Sender(), taker(world), []
    for height in range(1, 9):
        newest = world.at(height)
        take("liar", part_of(newest))
        take("honest", sender.offer("to", newest, height))
        ask, _ = take("honest", part_of(newest))
        states += [take("honest", part)[1] for part in sender.answer("to", ask, newest, height)]
    assert any(states) == (removed is None)


@with_and_without
def test_pieces_and_heads_do_not_fill_the_memory(world, has_rule, monkeypatch):
    if not has_rule:
        monkeypatch.setattr(
            Assembly, "add", lambda self, pieces: self.found.update((p.hash, p) for p in pieces)
        )
    receiver = Receiver()
    for shown in map(world.at, range(1, 11)):
        taker(world, receiver)("liar", part_of(shown, *shown.state.channels[1:]))
    assert [len(each.found) for each in receiver.assemblies.values()] == [3 if has_rule else 30]


def test_a_transfer_survives_lost_messages_and_a_restart_of_either_side(world):
    sender, take, old, new = Sender(), taker(world), world.at(1), world.at(2)
    ask, _ = take("from", sender.offer("to", old, 0))
    [lost] = sender.answer("to", ask, new, 0)
    assert take("from", sender.offer("to", new, 1)) == (ask, None)
    assert sender.answer("to", ask, new, 1) == [] and sender.answer("to", ask, new, REPEAT_MS) == [lost]
    assert taker(world)("from", lost)[0].head
    sender = Sender()
    asks = [take("from", part)[0] for part in sender.answer("to", ask, new, 0)]
    [rest] = sender.answer("to", asks[-1], new, 0)
    assert take("from", rest)[1] == new


def test_a_source_keeps_few_states_for_each_reader_and_not_for_ever(world):
    source, states = Source(), [world.at(height) for height in range(1, MAX_KEPT + 2)]

    def has(reader, shown):
        return source.answer(reader, AskPieces(shown.certificate.state_hash, True, (9,)), 0).head is not None

    source.keep(b"slow", states[0].state, states[0].certificate, 0)
    for shown in states:
        source.keep(b"greedy", shown.state, shown.certificate, 0)
    assert has(b"slow", states[0]) and [has(b"greedy", it) for it in states] == [False] + [True] * MAX_KEPT
    source.keep(b"late", states[0].state, states[0].certificate, KEEP_MS)
    assert not has(b"slow", states[0])


@pytest.fixture
def client(world, monkeypatch):
    for module in (fetching, listing):
        monkeypatch.setattr(module, "group_of", lambda wallet: world.group)
    reader, source, asked = fetching.StatusReader(), Source(), []

    def read(shown, lie=lambda part: part):
        named = source.keep(b"", shown.state, shown.certificate, 0)
        result = reader.begin(None, encode(Status(bytes(33), named, shown.certificate, in_pieces=True)))
        while isinstance(result, Request):
            asked.append(result)
            result = reader.add(None, encode(lie(source.answer(b"", result.asks, 0))))
        return result.state

    return SimpleNamespace(read=read, asked=asked)


def test_a_client_fetches_a_full_state_once(world, client):
    shown = world.certified(world.full)
    assert client.read(shown) == world.full
    client.asked.clear()
    assert client.read(shown) == world.full and not client.asked


@pytest.mark.parametrize(
    ("lie", "code"),
    [
        (lambda part: replace(part, head=None), "channel-host-invalid"),
        (lambda part: replace(part, head=replace(part.head, channels=())), "channel-host-invalid"),
        (lambda part: replace(part, channels=part.channels[1:]), "channel-host-invalid"),
        (lambda part: "text", "channel-host-invalid"),
        (lambda part: Pieces(part.state_hash), "channel-host-unreachable"),
    ],
)
def test_a_client_takes_no_part_of_a_state(world, client, lie, code):
    with pytest.raises(ClusterError) as raised:
        client.read(world.at(1), lie)
    assert raised.value.code == code
