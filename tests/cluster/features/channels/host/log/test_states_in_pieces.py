# tier: all
"""Members, coordinators and clients pass on states in pieces, and peers share no limit."""

import pytest
from msgspec.structs import replace
from worlds.channel_fellows import Unhosted
from worlds.channel_members import HOST, OTHER
from worlds.channels import Cluster
from worlds.many_peers import Many

from cluster.features.channels.protocol.members import transfer
from cluster.features.channels.protocol.members.orders import TOO_MANY, AskExit, Refused
from cluster.features.channels.protocol.members.pieces import AskPieces, notice_of
from cluster.features.channels.signer import member
from cluster.features.channels.signer.chain import outlook
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.log.pieces import head_of
from lightning.log.steps import Fact, FactKind


@pytest.fixture(autouse=True)
def _always_in_pieces(monkeypatch):
    monkeypatch.setattr(transfer, "WHOLE_BYTES", 0)


def is_paid(world, invoice, ms=30_000):
    [htlc_id] = world.peer.pay(invoice.invoice, world.blocks.tip + 147)
    world.run(lambda: htlc_id in world.peer.results, ms=ms)
    return isinstance(world.peer.results.get(htlc_id), bytes)


def state_at(world, name):
    return world.member(name).membership.state


def with_sleeper(world):
    """Let node3 miss a payment."""
    world.accept().dark.add("node3")
    world.be_paid(world.invoice(5_000_000))
    world.run(ms=35_000)
    assert state_at(world, "node3") != state_at(world, "node0")
    return world


def test_peers_that_fill_their_channels_do_not_halt_another():
    world = Many(2, 3, books=11)
    honest, invoice = world.add_peer(), world.invoice(5_000_000)
    for peer in [world.add_peer() for _ in range(10)]:
        peer._on_CommitmentSigned = lambda signed: None
        peer.add(*[1] * 30)  # 1 msat each
    world.run(ms=3_000)
    world.use(honest)
    assert is_paid(world, invoice), [it.trouble for it in world.status().channels if it.trouble]


@pytest.mark.parametrize("has_rule", [True, False])
def test_other_facts_crowd_no_channel_out_of_a_report(has_rule, monkeypatch):
    for module in () if has_rule else (outlook, member):
        monkeypatch.setattr(module, "fair_share", lambda items, most, _: tuple(items[:most]))
    world = Many(2, 3)
    world.add_peer(), world.add_peer()
    first, last = channels = state_at(world, "node0").channels
    counts = {first.id: 300, last.id: 1}
    monkeypatch.setattr(outlook, "paying_channels", lambda state: channels)
    monkeypatch.setattr(
        outlook,
        "failure_facts",
        lambda state, channel, *_: [
            Fact(channel.id, FactKind.HTLC_GONE, n) for n in range(counts[channel.id])
        ],
    )
    world.mine()
    world.run(ms=1_000)
    assert (Fact(last.id, FactKind.HTLC_GONE, 0) in world.hosted().parts.members.agreed_facts()) == has_rule


def test_the_host_catches_up_a_sleeper_that_is_then_needed():
    world = with_sleeper(Cluster(3, 4))
    world.dark.clear()
    world.stop("node0")
    world.run(ms=20_000)
    assert is_paid(world, world.invoice(5_000_000), ms=60_000)


def test_fellows_catch_up_a_sleeper_while_the_host_withholds_a_piece():
    world = with_sleeper(Unhosted(3, 4))
    records, before = world.hosted().parts.records, state_at(world, "node3")
    world.stop(HOST)
    assert world.command("node3", replace(notice_of(records.certificate), head=head_of(records.state))).places
    assert state_at(world, "node3") == before
    world.listen().wait(lambda: state_at(world, "node3") == records.state)
    assert "pieces" in world.tags() and "catch-up" not in world.tags()
    world.restart("node3")
    assert state_at(world, "node3") == records.state


@pytest.mark.parametrize("lie", [lambda part: None, lambda part: replace(part, channels=())])
def test_another_coordinator_reads_the_log_and_exits_although_members_withhold_pieces(lie):
    world = Cluster(3, 4).accept()
    world.stop(HOST)
    world.tamper = lambda i, order, reply: lie(reply) if i != 2 and isinstance(order, AskPieces) else reply
    world.restart(OTHER)
    assert world.close(force=True, to=OTHER).refused is None
    assert world.finish(OTHER).phase is ChannelPhase.CLOSED


def test_an_exit_is_asked_again_if_the_openings_of_other_channels_filled_the_reply():
    world, full = Cluster().accept(), Refused(TOO_MANY, "the replies do not fit")
    world.tamper = lambda i, order, reply: full if isinstance(order, AskExit) else reply
    world.close(force=True)
    world.run(ms=1_000)
    assert world.hosted().parts.records.notes[world.channel_id].forcing is not None
    world.tamper = None
    assert world.finish().phase is ChannelPhase.CLOSED
