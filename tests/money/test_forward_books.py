# tier: all
"""A wallet that forwards prints its hint, and its books, events and metrics agree with its peers and the chain."""

import json
from unittest.mock import Mock

import pytest
from money.test_unstored_receipts import hand_over
from msgspec.structs import replace
from worlds.channel_accounts import CHANNELS, Story
from worlds.channel_client import Hosted
from worlds.channel_hosts import Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channels import SATS
from worlds.deleted_history import delete_history
from worlds.forwarding import send_terms
from worlds.forwarding_host import FEE_MSAT, MSAT, OURS_MSAT, Forwarding
from worlds.homely import PASS
from worlds.many_peers import Many
from worlds.nested import fresh
from worlds.two_channels import ManyChannels

from assent._client.channels.accounting.accounts import store_accounts
from assent._client.channels.route_hints import parse_hint
from assent._client.channels.status.health import health_of
from assent._client.payment_state.events.event_log import EventLog
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.forwards import forward_totals
from assent._device.monitoring import wallet_samples
from assent._device.monitoring.process_samples import channel_samples
from assent.service.delivery.notices import event_notice
from cluster.errors import Waiting
from cluster.features.channels.admin.hosted import hosted_health
from cluster.features.channels.protocol.clients.route_terms import own_alias
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import Freeze
from lightning.invoices import Hint


class _Router(Forwarding, Hosted, Many):
    def __init__(self, books):
        super().__init__(2, 3, books=books)


class _TwoHosts(Forwarding, Hosts):
    pass


@pytest.fixture
def story(tmp_path, monkeypatch, capsys):
    """Only the payer `up` has sent its forwarding terms."""
    monkeypatch.setattr("worlds.channel_accounts.Hosted", _Router)
    story = Story(tmp_path, monkeypatch, capsys)
    world = story.cluster
    del world.shown
    world.ids = {world.peer: world.channel_id}
    world.ids |= {world.add_peer(): world.channel_id}
    (world.up, world.down), world.shown = world.ids, story._shown
    story.up, story.down = (key.hex() for key in world.ids.values())
    story.owned_msat = lambda: sum(peer.balances.theirs_msat for peer in world.ids if peer.terms)
    story.tally.update(push=OURS_MSAT, deposit=1000 * world.balance_sats() - story.tally["deposit"])
    world.allow()
    return story


def forward(story, count=1, **terms):
    for _ in range(count):
        sent = story.cluster.forward(**terms)
        assert sent.result == sent.preimage
    story.cluster.wait(lambda: not story.cluster.state.forwards)
    story.tally["forward-fee"] += count * FEE_MSAT


def events(story):
    with story.purse.opened() as (_, wallet):
        return [it for it in EventLog(wallet.book).after(None, 100) if it.forward]


def ends(story):
    return [(it.type, it.forward.received_msat, it.forward.sent_msat) for it in events(story)]


def metrics(story):
    with story.purse.opened() as (_, wallet):
        return [sample.value for sample in wallet_samples._forwards(wallet)]


SETTLED = ("forward.settled", MSAT + FEE_MSAT, MSAT)


def test_the_hint_has_both_hops_or_says_what_is_missing(story):
    world = story.cluster

    def refusal(*words):
        story.purse.printed("channel", "hint", *words, *PASS, fails=4)
        return story.purse.said

    found = story.channel("hint", story.down[:6])
    [(first, ours)] = parse_hint(found["hint"])
    assert ours == Hint(world.node_id, own_alias(world.ids[world.down]), 1_000, 1_000, 288)
    assert (first.source, first.ppm, first.delta, found["warnings"]) == (world.up.node_id, 1, 80, [])
    assert found["hint"] in story.purse.printed("channel", "hint", story.down, "--from", story.up, *PASS)
    for_lnd = json.loads(story.purse.printed("channel", "hint", story.down, "--lnd", *PASS))
    assert for_lnd == {"route_hints": [{"hop_hints": found["paths"][0]}]}
    back = story.channel("hint", story.up)
    assert (len(back["paths"][0]), len(back["warnings"])) == (1, 1)
    assert "another peer" in refusal(story.down, "--from", story.down)
    world.answer("node0", Freeze(world.wallet.wallet_id))
    world.run(ms=6_000)
    assert story.channel("hint", story.down)["warnings"]
    world.allow(ids=[world.ids[world.up], fresh()])
    assert "node0, node1, node2" in refusal(story.down)
    world.allow(ids=[])
    assert "forwarding is off" in refusal(story.down)


def test_open_and_refused_forwards_are_shown(story):
    world = story.cluster
    world.forward(fee_msat=0)
    world.held()
    assert "(policy-no-routing)" in story.purse.printed("channel", "list", *PASS)
    refused, status = ("channel_forwards_refused_total", 1, ("channels", "policy-no-routing")), world.status()
    samples = set(channel_samples(health_of(world.wallet, world.roster, status, None)))
    assert {refused, ("channel_open_forward_sats", MSAT // 1000, ("channels",))} < samples
    assert refused in channel_samples(*hosted_health(world.coordinator))


def test_the_books_agree_at_every_entry_and_have_each_fee_once(story):
    world, seen = story.cluster, {}
    world.forward(secret=fresh())
    world.held()
    story.check(2 * OURS_MSAT)
    assert story.held()["in_flight"] == MSAT // 1000
    [shown] = story.channel("show", story.up)["forwards"]
    assert (shown["stage"], shown["outgoing_channel"], shown["fee_msat"]) == ("added", story.down, FEE_MSAT)
    assert "forward: " in story.purse.printed("channel", "show", story.down, *PASS)

    def look():
        status = replace(world.hosted().accounts.status(), forwards=world.hosted().money.earnings.account())
        return not seen.setdefault(world.state.height, status).state.forwards

    world.down.release()
    world.wait(look)
    assert len(seen) > 3
    for status in seen.values():
        with story.purse.opened() as (_, wallet):
            store_accounts(wallet.ledger, status)
        story.tally["forward-pending"] = FEE_MSAT * all(it.preimage for it in status.state.forwards)
        story.check(2 * OURS_MSAT + story.tally["forward-pending"], asks_host=False)
    story.tally["forward-fee"] = story.tally.pop("forward-pending")
    forward(story, back=True)
    story.purse.serve(lambda wallet: forward_totals(wallet.book).settled == 2)
    story.check(asks_host=False)
    assert (ends(story), metrics(story)) == ([SETTLED] * 2, [2, 0, 2 * FEE_MSAT, 0])
    assert events(story)[0].forward.id == shown["id"]
    assert "earned by forwarding" in story.purse.printed("history", *CHANNELS)


def test_no_restart_or_lost_database_books_a_fee_twice(story, monkeypatch):
    world = story.cluster
    for module in (
        "assent._client.channels.accounting.forwards",
        "cluster.features.channels.host.forwarding.earnings",
    ):
        monkeypatch.setattr(f"{module}.MAX_BATCH", 2)
    forward(story, 3)
    world.snapshot(HOST)
    world.restart(HOST)
    for peer in world.ids:
        world.use(peer)
        world.connect()
    world.run(ms=6_000)
    forward(story)
    with monkeypatch.context() as patch:
        patch.setattr(Reporter, "report_channels", Mock(side_effect=InterruptedError))
        with pytest.raises(InterruptedError):
            story.purse.serve(lambda wallet: False)
    story.check()
    assert ends(story) == [SETTLED] * 4
    story.purse.lose_database()
    story.check()
    assert (ends(story), metrics(story)) == ([], [4, 0, 4 * FEE_MSAT, 0])


def test_the_host_deletes_only_booked_forwards_and_the_books_still_agree(story, monkeypatch):
    world = story.cluster
    for module in (
        "assent._client.channels.accounting.forwards",
        "cluster.features.channels.host.forwarding.earnings",
    ):
        monkeypatch.setattr(f"{module}.MAX_BATCH", 2)

    def deleted():
        return sum(getattr(read(it), "shelf", "") == "forwarded" for it in delete_history(world, HOST))

    forward(story, 5)
    assert deleted() == 0
    story.check()
    forward(story)
    assert deleted() == 3
    world.restart(HOST)
    world.run(ms=6_000)
    story.purse.lose_database()
    story.check()
    assert metrics(story) == [6, 0, 6 * FEE_MSAT, 0]


@pytest.mark.parametrize("side", ["up", "down"])
def test_a_renewal_closes_the_old_channel_only_after_the_forward(story, side):
    world, sent, old = story.cluster, story.cluster.held(), getattr(story.cluster, side)
    world.use(old)
    story.peer = world.peer = ManyChannels(old)
    world.upload(2)
    renew = "channel", "renew", getattr(story, side), "--fee", "2sat/vB", "--wait", "0s", *PASS
    story.purse(*renew, fails=Waiting.exit_code)
    world.peer.open(SATS, 0)
    world.wait(lambda: world.blocks.mempool)
    send_terms(world.confirm())
    world.allow(ids=[*world.ids.values(), world.channel_id])
    story.purse(*renew, fails=Waiting.exit_code)
    world.run(ms=3_000)
    assert world.hosted().parts.channels[world.ids[old]].is_ending and not world.blocks.mempool
    world.down.release()
    world.wait(lambda: old.closes)
    assert story.purse(*renew)["old"]["closing_txid"] and sent.result == sent.preimage
    story.mine(6)
    resolve(story, old)
    story.tally["forward-fee"] = FEE_MSAT
    check_costs(story)


def test_a_wallet_move_is_refused_and_leaves_the_forward_alone(story):
    world, sent = story.cluster, story.cluster.held()
    assert story.purse("wallet", "move", *CHANNELS, *PASS, fails=2)["error"]["code"] == "channel-wallet-fixed"
    world.down.release()
    world.wait(lambda: sent.result == sent.preimage)


def test_the_fees_of_a_former_host_are_booked(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(
        "worlds.channel_accounts.Hosted", lambda books: _TwoHosts(books=books).with_one_peer()
    )
    monkeypatch.setattr("worlds.channel_client.send_terms", id)
    accept = _TwoHosts.accept
    monkeypatch.setattr(_TwoHosts, "accept", lambda world: hasattr(world, "down") or accept(world))
    story = Story(tmp_path, monkeypatch, capsys)
    world = story.cluster
    forward(story)
    sent = world.held()
    hand_over(world, OTHER)
    world.down.release()
    world.wait(lambda: sent.result and not world.state.forwards)
    story.tally.update({"push": OURS_MSAT, "forward-fee": FEE_MSAT})
    story.check(2 * OURS_MSAT + 2 * FEE_MSAT)
    assert ends(story) == [SETTLED] * 2


def force(story, peer):
    story.peer = peer
    story.cluster.use(peer)
    story.begin_close("peer forces")
    story.mine()


def take(story, peer, preimage, witness=None):
    """Mine the peer's second level for the HTLC. This chain checks no lock time."""
    tx = peer.success_tx(preimage)
    story.cluster.blocks.offer(tx if witness is None else tx.witnessed(witness))
    story.mine()


def resolve(story, *peers):
    world = story.cluster
    for blocks in (1, 1, 6, 6, *[40] * 12):
        if any(world.state.channel(world.ids[peer]) for peer in peers):
            story.mine(blocks)
    for peer in peers:
        assert world.state.channel(world.ids[peer]) is None
        peer.forget()


def check_costs(story):
    """No part of a forward may count as the cost of a close."""
    story.check()
    assert all(int(row["channel_fee_msat"] or 0) < MSAT // 2 for row in story.rows())


@pytest.mark.parametrize("is_claimed", [True, False])
def test_a_forward_that_ends_on_chain_downstream(story, is_claimed):
    world, sent = story.cluster, story.cluster.held()
    force(story, world.down)
    story.check(2 * OURS_MSAT)
    if is_claimed:
        take(story, world.down, sent.preimage)
        story.channel("list")
        assert [int(it["channel_msat"]) for it in story.rows() if it["kind"] == "forward-pending"] == [
            FEE_MSAT
        ]
        assert "unexplained" not in {row["kind"] for row in story.rows()}
    resolve(story, world.down)
    story.tally["forward-fee"] = is_claimed * FEE_MSAT
    check_costs(story)
    assert ends(story) == [SETTLED] * is_claimed


def test_a_forward_that_members_claim_upstream_while_the_host_is_off(story):
    world, sent = story.cluster, story.cluster.listen().held()
    force(story, world.up)
    force(story, world.down)
    story.mine(6)
    story.channel("list")
    world.stop(HOST)
    take(story, world.down, sent.preimage)
    world.wait(lambda: world.blocks.mempool, ms=600_000)
    story.mine(200)
    world.restart(HOST)
    world.run(ms=20_000)
    resolve(story, world.up, world.down)
    story.tally["forward-fee"] = FEE_MSAT
    check_costs(story)
    assert ends(story) == [SETTLED]


@pytest.mark.parametrize("is_resolved_first", [False, True])
def test_a_forward_whose_incoming_htlc_the_peer_took_back_is_a_loss(story, is_resolved_first):
    world, sent = story.cluster, story.cluster.held(blocks=1_000)
    force(story, world.up)
    take(story, world.up, sent.preimage, (bytes(64), b"script"))
    if is_resolved_first:
        resolve(story, world.up)
    world.down.release()
    world.wait(lambda: world.down.is_quiet)
    resolve(story, world.up)
    story.tally["forward-loss"] = -MSAT
    check_costs(story)
    assert (ends(story), metrics(story)) == ([("forward.lost", 0, MSAT)], [0, 1, 0, MSAT])
    assert "is lost" in event_notice(events(story)[0], amounts=True).text


def test_a_fee_that_the_host_overstates_is_unexplained(story):
    def lie(news):
        if news.forwards is None:
            return news
        ended = tuple(replace(it, is_sent=False) for it in news.forwards.ended)
        return replace(news, forwards=replace(news.forwards, ended=ended))

    forward(story)
    story.cluster.lie = lie
    story.tally.update({"forward-fee": MSAT, "unexplained": -MSAT})
    story.check()
