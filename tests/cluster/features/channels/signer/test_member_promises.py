"""Real nodes carry out a host's orders, and keep every promise through restarts and snapshots."""

import pytest
from msgspec.structs import replace
from worlds.channel_members import OTHER, World

from cluster.features.channels.protocol.clients.requests import OpenChannel
from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.protocol.members.orders import NONCES_GONE
from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.features.channels.signer.closing.exits import NOT_APPROVED
from cluster.features.channels.signer.handler import REPORT_EVERY_MS
from cluster.protocol.machine.step import Now
from cluster.protocol.records.snapshots import unpacked
from cluster.protocol.records.table import read
from cluster.signer.judge.chain_report import WalletOnChain
from lightning.bolt3.commitment import funding_output
from lightning.log.certificates import check_verdict
from lightning.log.steps import FactKind, Rename, Seen
from lightning.log.tags import Tag
from lightning.sightings import Funding, Sight, Trace, watch_of
from policy.judging.lightning import channel_tags
from taproot import OutPoint


def restart(world, member):
    member.restart()


def snapshot_and_restart(world, member):
    world.nodes.snapshot(member.name)
    member.restart()


AGAIN = pytest.mark.parametrize("again", [restart, snapshot_and_restart])


def kept(member):
    own = member.member
    held = own.membership, own.judging.decisions
    return held[0].promises, held[0].exits_approved, held[0].channels, held[1].approved, held[1].abandoned


def rename(world):
    world.commit(Rename(world.proposal.channel, world.named()))


@pytest.mark.parametrize("we_fund", [True, False])
@pytest.mark.parametrize("snapshots", [True, False])
def test_a_node_built_from_the_disk_after_any_order_has_the_same_promises(we_fund, snapshots):
    world, kinds = World(), set()

    def compare(member, order):
        if member.index:
            return
        kinds.add(type(order))
        if snapshots:
            world.nodes.snapshot(member.name)
        seat, live = member.seat, kept(member)
        running, seat.disk = dict(vars(seat)), list(seat.disk)
        member.restart()
        assert kept(member) == live and member.member.membership.is_ready
        vars(seat).update(running)  # go on with the process that still has its nonces

    world.after_order = compare
    world.open(we_fund=we_fund)
    old = world.channel.ours[0]
    if not we_fund:
        world.peer.add()
    world.receive()
    assert world.secret(old)
    world.settle()
    if not we_fund:
        world.close()
    ours = world.channel.ours[-1]
    assert world.exit_tx(ours, world.exit_openings(ours, [0, 2]))
    assert {
        orders.Propose,
        signing_orders.Draft,
        orders.AskSecret,
        signing_orders.SignCommitment,
        orders.AskExit,
    } <= kinds


@AGAIN
def test_a_repeated_entry_gets_the_stored_acknowledgement_and_a_rival_gets_none(again):
    world = World().open()
    member, entry = world.members[0], world.entry()
    ack = member.acknowledge(entry)
    again(world, member)
    records = len(member.seat.disk)
    assert member.acknowledge(entry) == ack and len(member.seat.disk) == records
    assert (
        member.refusal(orders.Propose(world.entry(Rename(world.channel.id, world.named())))) == Tag.LOG_ORDER
    )
    assert member.ask(orders.AskLog()) == orders.Log(world.state, world.certificate, entry)


@AGAIN
@pytest.mark.parametrize("promise", ["exit", "close"])
def test_a_member_that_helped_to_close_never_vouches_again(again, promise):
    world = World().open()
    old, member = world.channel.ours[0], world.members[0]
    assert member.open_exit(world.channel) if promise == "exit" else world.close()
    again(world, member)
    rename(world)
    world.receive()
    assert world.certificate.acks[0].listed == (world.channel.id,)
    assert world.secret(old) is None


@AGAIN
def test_an_approved_exit_needs_no_second_request_and_opens_only_the_newest_lock(again):
    world = World().open()
    member, ask = world.members[2], orders.AskExit(world.channel.id)
    assert member.refusal(ask) == NOT_APPROVED
    member.acknowledge(entry := world.entry(world.take()))
    opened, _ = member.open_exit(world.channel)
    again(world, member)
    assert member.ask(ask, OTHER).commitment == opened and opened.number == 1
    # Members that never acknowledged that entry can follow, so the host cannot split them.
    assert world.exit_tx(opened, world.exit_openings(opened, [0, 2], entry))
    again(world, world.members[0])
    assert opened in world.members[0].member.membership.channel(world.channel.id).ours


def test_repeated_orders_store_nothing_more():
    world = World().open()
    member, (close, _) = world.members[0], world.close_order()
    batch = (
        close,
        orders.AskExit(world.channel.id, world.close_request(force=True)),
        orders.CatchUp(world.state, world.certificate),
        orders.Certified(world.certificate),
        orders.Propose(world.entry()),
    )
    replies, records = member.batch(*batch), len(member.seat.disk)
    assert not any(isinstance(reply, orders.Refused) for reply in replies)
    assert member.batch(*batch) == replies and len(member.seat.disk) == records


def test_a_snapshot_keeps_the_last_whole_state_and_what_follows(monkeypatch):
    monkeypatch.setattr("lightning.log.deltas.WHOLE_EVERY", 8)
    world = World().open()
    while world.state.height < 9:
        world.commit()
    member = world.members[0]
    world.nodes.snapshot(member.name)
    snapshot = read(member.seat.disk[-2])
    kinds = [member.seat.disk[height].kind for height in unpacked(snapshot.standing)]
    assert (kinds.count("channel-state"), kinds.count("channel-entry")) == (2, 1)


def test_a_sleeper_catches_up_and_vouches_again():
    world = World(3, 4).open()
    world.commit(by=(0, 1, 2))
    world.commit(by=(0, 1, 2))
    sleeper, old = world.members[3], world.channel.ours[0]
    assert sleeper.refusal(orders.Propose(world.entry())) == orders.BEHIND
    sleeper.ask(orders.CatchUp(world.state, world.certificate), OTHER)
    world.commit(world.take(), by=(1, 2, 3))
    assert world.secret(old, [1, 2, 3])


def test_our_offer_to_close_needs_the_clients_request_for_that_fee():
    world = World().open()
    member, request = world.members[0], world.close_request(force=False, fee_sats=500)
    for wrong in (None, world.close_request(force=False, fee_sats=499), world.close_request(force=True)):
        assert member.refusal(world.close_order(we_pay=True, request=wrong)[0]) == channel_tags.REQUEST
    assert member.refusal(orders.AskClose(world.channel.id, request)) is None
    assert member.member.membership.promises.closing == ()
    assert world.close(we_pay=True, request=request)


def test_an_exit_needs_a_clients_request_for_a_forced_close():
    world = World().open()
    member = world.members[0]
    for request in (world.close_request(force=False), world.close_request(force=True, sender="coord")):
        assert member.refusal(orders.AskExit(world.channel.id, request))
    assert not member.member.membership.exits_approved


def test_a_new_commitment_wipes_the_nonces_for_a_close():
    world = World().open()
    order, _ = world.close_order()
    world.receive()
    world.settle()
    assert world.members[0].refusal(order) == NONCES_GONE


def suspend(world, node):
    now = world.nodes.now
    world.nodes.now = Now(now.wall_ms, now.monotonic_ms, now.asleep_ms + 6_000)
    return node.tick


@pytest.mark.parametrize(
    "event", [suspend, lambda _, node: node.copied, lambda _, node: node.on_vault_locked]
)
def test_whatever_wipes_other_nonces_wipes_those_of_channels(event):
    world = World().open()
    member, (close, _) = world.members[0], world.close_order()
    ask = signing_orders.AskExitNonce(world.channel.id, world.channel.next_signers.exit_lock.number)
    assert member.refusal(ask) is None
    act = event(world, member.node)
    world.nodes.perform(member.name, act(world.nodes.now, world.nodes.entropy()))
    assert (member.refusal(ask), member.refusal(close)) == (NONCES_GONE, NONCES_GONE)


def test_nonces_are_only_for_signers_that_include_the_member():
    world = World().open()
    ask = signing_orders.AskNonces(world.channel.id, Place.CLOSER, (0, 1))
    assert world.members[2].refusal(ask) == Tag.SIGNERS
    assert world.members[0].refusal(replace(ask, signers=(1, 0))) == Tag.SIGNERS
    assert world.members[0].refusal(replace(ask, htlcs=1)) == Tag.MUTUAL_NO_HTLCS


@AGAIN
def test_a_verdict_and_an_abandoned_funding_are_kept(again):
    world = World()
    member, proposal = world.members[0], world.propose(we_fund=True).proposal
    coin = OutPoint(b"c" * 32, 0)
    world.nodes.see_chain(
        member.name, {world.wallet.wallet_id: WalletOnChain(outputs={coin: (b"", 2_000_000)})}
    )
    request = world.request(OpenChannel(proposal.peer, "", proposal.sats, 0), request_id=proposal.channel)
    check_verdict(world.group, proposal, member.ask(orders.AskVerdict(proposal, request)).verdict)
    world.open(we_fund=True, funded=False, channel=proposal.channel)
    verdict = member.ask(orders.AskAbandon(proposal.channel)).verdict
    before = kept(member)
    again(world, member)
    [(fact, reported)] = member.report().facts
    assert kept(member) == before and (fact.kind, reported) == (FactKind.ABANDONED, verdict)


def test_members_report_a_funding_and_keep_a_published_exit():
    world = World().open(funded=False)
    channel = world.channel
    trace = Trace(watch_of(world.group, channel), Funding(101, funding_output(channel.terms), False))
    for member in world.members:
        member.member.claiming.see(Sight(106, 253, {channel.id: trace}), world.nodes.now)
    facts = [member.report().facts[0] for member in world.members]
    world.commit(Seen(facts[0][0], tuple(verdict for _, verdict in facts)))
    assert world.channel.stage == "funded"
    member, ours = world.members[0], channel.ours[0]
    tx = world.exit_tx(ours, world.exit_openings(ours, [0, 1]))
    assert member.report().exiting == (channel.id,)
    member.ask(orders.Publish(channel.id, tx.to_bytes()), OTHER)
    snapshot_and_restart(world, member)
    assert member.report().exiting == ()
    assert [held.tx.txid() for held in member.member.claiming.chain_work().held[channel.id]] == [tx.txid()]


@pytest.fixture
def confirmed(monkeypatch):
    """A world whose nodes trust their clocks. In doubt, they run all timers after each message."""
    world = World()
    monkeypatch.setattr(type(world.members[0].node.judge), "clock_in_doubt", False)
    return world


@pytest.mark.parametrize("we_fund", [True, False])
def test_the_report_that_an_entry_puts_off_would_have_stored_nothing(confirmed, we_fund):
    world, entries = confirmed, []

    def tick(member, order):
        if isinstance(order, orders.Propose):
            entries.append(order)
            stored = len(member.seat.disk)
            world.nodes.tick(member.name)
            assert len(member.seat.disk) == stored

    world.after_order = tick
    world.open(we_fund=we_fund)
    if not we_fund:
        world.peer.add()
    world.receive()
    world.settle()
    assert len(entries) > 3 * len(world.members)


def test_a_member_looks_at_its_duties_after_a_certificate_and_else_within_seconds(confirmed, monkeypatch):
    world, heights = confirmed, []
    world.open()
    node, first = world.members[0], world.state.height
    membership, report = node.member.membership, node.member.report

    def noting(turn):
        heights.append((membership.state.height - first, membership.newest.height - first))
        return report(turn)

    def rename_untold():
        world.commit(Rename(world.proposal.channel, world.named()), told=())

    world.nodes.tick(node.name, REPORT_EVERY_MS)  # no timer is due after this
    monkeypatch.setattr(node.member, "report", noting)
    rename_untold()
    assert heights == []
    rename_untold()
    assert heights == [(1, 2)]
    world.tell(world.everyone)
    rename_untold()
    assert heights == [(1, 2), (2, 2)]
    world.nodes.advance(REPORT_EVERY_MS)
    node.ask(orders.Propose(world.entries[-1]))
    assert heights[-1] == (2, 3), "a host that only repeats its entry holds up no duty"
