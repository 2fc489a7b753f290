"""A member answers whatever a coordinator sends with one reply for each order, and reports by itself."""

import subprocess
import sys
from pathlib import Path
from random import Random

import msgspec
import pytest
from msgspec.structs import replace
from worlds.channel_members import HOST, OTHER, Nodes, World

from cluster.features.channels.protocol.kept_orders import AskKeptOrder
from cluster.features.channels.protocol.members import handover, hosts, orders, payment_orders, signing_orders
from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.protocol.members.loop_returns import ShowReturn
from cluster.features.channels.protocol.members.orders import MAX_ORDERS, NOT_READY, Orders, Refused
from cluster.features.channels.protocol.members.pieces import AskPieces, notice_of
from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.features.channels.signer import batches, following
from cluster.features.channels.signer.handler import REPORT_EVERY_MS
from cluster.features.channels.signer.member import NOT_THE_HOST
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.records.members import Suspended
from cluster.signer.node.node import HELLO_EVERY_MS
from lightning.book import Purpose
from lightning.log.steps import CertifiedEntry, FactKind
from lightning.revocation import RevocationProof
from lightning.values import encode
from lightning.views import Claim, ClaimKind


def every_order(world):
    """Return an order of each kind. Those of the log are valid."""
    channel, close = world.channel, world.close_order()[0]
    claim, offered = Claim(channel.id, ClaimKind.DELAYED, bytes(32), 500), world.offered()
    exit_nonces = tuple((world.members[i].exit_nonce(channel).pubnonce,) for i in world.signers)
    return (
        orders.AskLog(),
        orders.CatchUp(world.state, world.certificate),
        hosts.ShowHost(),
        orders.AskExit(channel.id, world.close_request(force=True), world.entry()),
        signing_orders.AskClaimNonces(claim, (0, 1)),
        signing_orders.SignClaim(claim, close.nonces),
        orders.Publish(channel.id, b"\x02" * 90),
        AskPieces(world.certificate.state_hash, head=True),
        notice_of(world.certificate),
        payment_orders.AskPreimage(bytes(32)),
        payment_orders.ShowPreimage(bytes(32)),
        orders.ShowRevocation(RevocationProof(channel.id, bytes(32), world.book.proven(Purpose.SECRET, 0))),
        orders.Propose(world.entry(world.seen(FactKind.CLOSED))),
        orders.Certified(world.certificate),
        orders.AskVerdict(replace(world.proposal, channel=b"n" * 32, index=1)),
        orders.AskAbandon(channel.id),
        signing_orders.AskExitNonce(channel.id, 1),
        signing_orders.Draft((), offered, exit_nonces),
        orders.AskSecret(channel.id, 0),
        signing_orders.SignCommitment(channel.id, 0, world.nonces(Place.THEIR_COMMITMENT), close.peer_nonce),
        signing_orders.AskNonces(channel.id, Place.THEIR_COMMITMENT, (0, 1), 2),
        orders.TryProposal(world.proposal, world.close_request(force=False)),
        orders.AskClose(channel.id, world.close_request(force=False)),
        close,
        payment_orders.AskPayment(world.close_request(force=False)),
        payment_orders.AskLapsed(world.close_request(force=False)),
        payment_orders.ShowEnded(CertifiedEntry(world.entries[-1], world.certificate)),
        AskForward(bytes(32)),
        ShowReturn(bytes(32), b"\x02" * 90, b"\x02" * 90),
        AskKeptOrder(0, bytes(32), b""),
        hosts.KeepNotes(bytes(129)),
        hosts.KeepAliases(),
        hosts.AskIdentity(),
        handover.AskHandover(bytes(32)),
        handover.AskRetirements(),
        handover.AskPastHtlcs(channel.id, 0),
        handover.ShowPastHtlcs(handover.PastPage(channel.id, 0, 1, (), 0)),
    )


def tags(replies):
    return [reply.tag if isinstance(reply, Refused) else None for reply in replies]


def is_only_for_the_host(replies):
    return [tag == NOT_THE_HOST for tag in tags(replies)] == [False] * 12 + [True] * 25


def test_another_coordinator_can_only_get_the_coins_back():
    world = World().open()
    asked = every_order(world)
    assert {type(order) for order in asked} == set(orders.Order.__args__)
    replies = world.members[0].batch(*asked, sender=OTHER)
    assert is_only_for_the_host(replies) and tags(replies[:4]) == [None] * 4
    assert NOT_THE_HOST not in tags(world.members[0].batch(*asked))


def test_a_suspended_host_cannot_drive_the_log():
    world = World().open()
    member, nodes, asked = world.members[0], world.nodes, every_order(world)

    def suspend(name):
        record = Suspended(nodes.now.wall_ms, nodes.seats[name].identity.public)
        nodes.perform(
            member.name, member.node.visited(lambda turn: turn.store(record), nodes.now, nodes.entropy())
        )

    suspend(HOST)
    assert member.send(encode(Orders(asked))) is None
    suspend(OTHER)  # with no coordinator left, a node listens to all of them again
    assert is_only_for_the_host(member.batch(*asked)) and "suspended" in member.report().trouble


def test_orders_about_an_unknown_channel_or_wallet_are_refused():
    world = World().open()
    member, payload = world.members[0], encode(Orders(every_order(world)[3:]))
    records = len(member.seat.disk)
    replies = member.send(payload.replace(world.channel.id, b"x" * 32))
    # Pieces, `Certified`, `ShowPreimage`, `ShowReturn`, `AskKeptOrder` and `KeepAliases` name no channel.
    assert tags(replies).count(None) == 7
    assert set(tags(member.send(payload, wallet_id=b"w" * 32))) == {batches.NOT_A_MEMBER}
    assert len(member.seat.disk) == records


@pytest.mark.parametrize(
    "payload",
    [b"", b"\xc1", b"\x91" * 100_000, encode({"orders": 1}), encode({"orders": [{}] * (MAX_ORDERS + 1)})],
    ids=["empty", "no msgpack", "deep", "no list", "too many"],
)
def test_a_payload_that_is_no_list_of_orders_is_a_complaint(payload):
    world = World()
    member = world.members[0]
    assert member.send(payload) is None and member.send(payload) is None
    assert list(member.node.complaints.counts.values()) == [2]
    assert [record.kind for record in member.seat.disk].count("complaint") == 1


def test_a_malformed_order_spoils_no_other():
    member = World().members[0]
    wrong = [
        7,
        {"type": "pay"},
        {"type": "ask-secret", "channel": b"short", "number": 0},
        msgspec.Raw(b"\xa1\xff"),
    ]
    replies = member.send(encode({"orders": [*wrong, orders.AskLog()]}))
    assert tags(replies) == [batches.INVALID] * 4 + [None]


def mutated(value, random):
    """Return decoded MessagePack with one part changed, mostly to another value that its type allows."""
    if isinstance(value, dict | list) and value and random.random() < 0.9:
        key = random.choice(
            [k for k in value if k != "type"] or [*value] if isinstance(value, dict) else range(len(value))
        )
        changed = value.copy()
        changed[key] = mutated(value[key], random)
        return changed
    if isinstance(value, list):
        return random.choice([value[1:], value * 2, value[::-1]])
    if isinstance(value, bytes):
        size = len(value)
        return random.choice([bytes(size), b"\xff" * size, value[:1] + random.randbytes(size)[1:]])
    if isinstance(value, int) and not isinstance(value, bool):
        return random.choice([0, 1, 6, value + 1, 2**16 - 1, 2**32 - 1, 2**63 - 1])
    return random.choice([None, not value])


@pytest.mark.parametrize("stage", ["proposed", "open"])
def test_no_altered_order_raises(stage):
    world, random = World().open(), Random(34)
    asked = [msgspec.msgpack.decode(encode(order)) for order in every_order(world)]
    if stage == "proposed":
        channel_id, world = world.channel.id, World()
        world.commit(world.propose(channel=channel_id))
    for _ in range(60):
        batch = [mutated(order, random) for order in asked]
        random.shuffle(batch)
        assert len(world.members[0].send(encode({"orders": batch}))) == len(batch)


def test_a_short_message_causes_little_work_and_a_reply_that_fits(monkeypatch):
    world = World().open()
    member, most = world.members[0], batches.MAX_ALIKE
    ask = signing_orders.AskNonces(world.channel.id, Place.CLOSER, (0, 1))
    assert tags(member.batch(*[ask] * MAX_ORDERS)) == [None] * most + [batches.TOO_MANY] * (MAX_ORDERS - most)
    monkeypatch.setattr(batches, "MAX_REPLY_BYTES", len(encode(member.ask(orders.AskLog()))) + 10)
    records = len(member.seat.disk)
    replies = member.batch(orders.AskLog(), orders.AskLog(), orders.Propose(world.entry()))
    assert tags(replies) == [None, batches.TOO_MANY, batches.TOO_MANY] and len(member.seat.disk) == records


def test_a_host_cannot_fill_the_disk_with_entries_or_stop_an_exit_by_trying(monkeypatch):
    monkeypatch.setattr(following, "MAX_FREE_ENTRIES", 0)
    world = World().open()
    member = world.members[0]
    monkeypatch.setattr(following, "BURST_BYTES", 30_000)
    for _ in range(20):
        if member.refusal(orders.Propose(world.entry())) == NOT_READY:
            break
        world.commit()
    assert member.refusal(orders.Propose(world.entry())) == NOT_READY
    assert member.open_exit(world.channel)
    world.nodes.advance(10_000)
    world.commit()


def reports(member, act):
    said = len(member.seat.said)
    act()
    sent = member.world.nodes.replies(member.name, member.seat.said[said:])
    return [(header.addressee, body.report.height) for header, body in sent if header.session_id == NO_ID]


def test_reports_go_to_coordinators_that_read_them_after_a_greeting_and_a_pause_but_not_each_entry():
    world = World()
    member, nodes, host = world.members[0], world.nodes, world.nodes.seats[HOST].identity.public
    assert reports(member, lambda: nodes.greet(member.name, OTHER, release_id=(5).to_bytes(32))) == []
    assert reports(member, lambda: nodes.greet(member.name)) == [(host, 1)]
    assert reports(member, lambda: nodes.greet(member.name, is_first=False)) == []
    assert reports(member, lambda: nodes.tick(member.name, HELLO_EVERY_MS)) == [(host, 1)]
    assert reports(member, lambda: nodes.tick(member.name, HELLO_EVERY_MS - 1)) == []
    assert member.seat.wake_at_ms == nodes.now.monotonic_ms + 1
    assert reports(member, lambda: nodes.tick(member.name, 1)) == [(host, 1)]
    assert reports(member, world.commit) == []
    assert reports(member, lambda: nodes.tick(member.name, REPORT_EVERY_MS)) == [(host, 2)]
    assert member.report().wishes.min_peer_delay == 1008


def test_a_node_without_a_channel_wallet_ignores_orders():
    nodes = Nodes()
    nodes.make_wallet()
    greeted = nodes.greet("node0")
    step = nodes.tell("node0", Kind.CHANNEL_ORDERS, ChannelPayload(encode(Orders((orders.AskLog(),)))))
    assert nodes.replies("node0", greeted.send + step.send) == [] and step.store == ()
    assert channels_of(nodes.node("node0")) is None and not nodes.node("node0").complaints.counts


def test_a_node_imports_no_channel_code_by_itself():
    code = (
        "import sys, cluster.signer.node.node, cluster.admin.node_handler,"
        " cluster.main.serving_node, cluster.features.audit;"
        "print([m for m in sys.modules if m.startswith(('lightning',"
        " 'cluster.features.channels.protocol', 'cluster.features.channels.signer'))])"
    )
    root = Path(__file__).parents[5]
    assert subprocess.check_output([sys.executable, "-c", code], cwd=root, text=True) == "[]\n"
