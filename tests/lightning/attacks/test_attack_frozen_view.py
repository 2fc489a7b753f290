"""Freeze a member's view of the chain until a deadline passes, or strip the witnesses from a block.

The host is gone and `node1` takes no part, so `node0` needs `node2` for every exit and claim.
"""

from dataclasses import replace as changed

import pytest
from worlds.channel_chain import Parties
from worlds.channel_members import HOST
from worlds.oracle_members import ORACLES, SMALL, OracleCluster, in_block

from chain import blocks
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.features.channels.signer.chain import proven_channels
from cluster.features.channels.signer.chain.chain_work import ChainWork
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.protocol.messages.blocks import BlockPiece, BlockQuery
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.oracles import freshness
from lightning.bolt3.tx import Input, Output, Tx
from lightning.log.receiving import EXIT_BLOCKS
from lightning.preimages import hash_of
from lightning.sightings import Sight, watch_of
from lightning.values import encode
from policy.profile.oracles import OracleRule

MSAT, LIFE_BLOCKS = 90_000_000, 147


@pytest.fixture
def make(tmp_path):
    made = []

    def make(*, has_channel=True, **options):
        made.append(OracleCluster(tmp_path, **options))
        return made[0].accept() if has_channel else made[0]

    yield make
    made[0].end()


def blind(world):
    """Leave `node2` with an old view: its backend repeats itself, or all its oracles are silent."""
    if world.by_oracles:
        world.silent.update(ORACLES)
    else:
        world.freeze()


def owe_an_htlc(world):
    """Let the peer learn a preimage and keep its HTLC in our commitment. Return the preimage."""
    [htlc_id] = world.peer.pay(world.invoice(MSAT).invoice, world.blocks.tip + LIFE_BLOCKS)
    world.wait(lambda: htlc_id in world.peer.results)
    world.stop(HOST)
    world.run(ms=1_000)
    return world.peer.results[htlc_id]


def is_claimed_in_time(world, preimage):
    """Go to the deadline, and return True if a block soon has our exit, and the next one our HTLC-success."""
    world.mine(LIFE_BLOCKS - EXIT_BLOCKS)
    if not world.run(lambda: world.blocks.mempool, ms=60_000):
        return False
    world.mine()
    return world.run(
        lambda: any(preimage in spend.witness for tx in world.blocks.mempool.values() for spend in tx.inputs),
        ms=60_000,
    )


@pytest.mark.parametrize("by_oracles", [False, True], ids=["frozen backend", "silent oracles"])
def test_a_member_with_an_old_view_exits_and_claims_in_time_by_a_fellow_s_headers(make, by_oracles):
    world = make(by_oracles=by_oracles)
    preimage, tip = owe_an_htlc(world), world.blocks.tip
    world.stop("node1")
    blind(world)
    assert is_claimed_in_time(world, preimage)
    own = world.small.claiming
    assert own.look().sight.tip == tip and not own.view(world.channel_id).closing_height
    assert not own.report(world.now).facts
    assert {held.kind for held in own.chain_work().held[world.channel_id]} == {None}


def test_without_its_fellows_headers_the_deadline_passes(make, monkeypatch):
    monkeypatch.setattr(Claiming, "show", lambda *_: None)
    world = make(by_oracles=False)
    preimage = owe_an_htlc(world)
    world.stop("node1")
    blind(world)
    assert not is_claimed_in_time(world, preimage)


def test_a_longer_false_chain_with_a_false_close_hides_no_deadline_and_gives_no_fact(make):
    world = make(by_oracles=False)
    preimage, terms = owe_an_htlc(world), world.small.membership.channels[0].terms
    blind(world)
    close = Tx((Input(terms.txid, terms.vout, 0),), (Output(1_000, b"\x51"),))
    false = world.chains["node1"] = world.blocks.real.fork(world.blocks.tip)
    false.mine(in_block(close), empty=LIFE_BLOCKS + 10)
    liar, honest = world.member("node1"), world.member("node1").chain._branches
    liar.chain._branches = lambda query: changed(honest(query), heights={close.txid(): world.blocks.tip + 1})
    liar.claiming.see(Sight(false.height, 0, {}), world.now)
    world.frozen.add("node1")
    world.wait(lambda: any(view.sight.traces for view in world.small.claiming._shown.values()))
    assert not world.small.claiming.report(world.now).facts
    assert not world.small.claiming.has_commitment(world.channel_id)
    world.stop("node1")
    assert is_claimed_in_time(world, preimage)


@pytest.mark.parametrize("has_rule", [True, False])
def test_a_frozen_view_is_not_fresh_once_two_fellows_have_been_ahead_for_ten_minutes(
    make, monkeypatch, has_rule
):
    monkeypatch.setattr(freshness, "BEHIND_BLOCKS", 3 if has_rule else 10**6)
    world = make(by_oracles=False)
    world.stop(HOST)
    blind(world)
    world.mine(3)
    for _ in range(3):
        world.run(ms=6_000)
        assert world.sight() is not None or has_rule
        world.advance(5 * 60_000 - 6_000)
    world.run(ms=6_000)
    assert (world.sight() is None) == has_rule == bool(list(world.small.chain.concerns()))


@pytest.mark.parametrize("has_channel", [True, False])
def test_a_member_of_an_unfinished_wallet_says_that_it_is_behind_only_if_it_has_a_channel(make, has_channel):
    world = make(has_channel=has_channel)
    wallets, wallet = world.node(SMALL).keygen.wallets, world.small.membership.wallet
    wallets[wallet.wallet_id] = changed(wallet, acked=frozenset())
    world.mine(3)
    for _ in range(3):
        world.run(ms=6_000)
        world.advance(5 * 60_000 - 6_000)
    world.run(ms=6_000)
    assert world.small.claiming.is_behind
    assert any("blocks ahead" in str(line) for line in world.small.chain.concerns()) == has_channel


def test_a_fellow_that_keeps_starting_again_makes_a_member_send_nothing_to_the_others(make):
    world = make(by_oracles=False)
    world.stop("node1")
    world.run(ms=1_000)
    body, sent = ChannelPayload(encode([])), []
    for _ in range(30):
        world._senders.pop("node1", None)
        sent += world.tell("node0", Kind.CHANNEL_FELLOW, body, "node1", wallet_id=world.wallet.wallet_id).send
    assert sum(each.addressee == world.seats[SMALL].identity.public for each in sent) <= 1


def preimages_past_a_stripping_source(world):
    """Let the peer take our HTLC on chain. Return its preimage, and what `node2` has read in that spend's witness."""
    invoice, preimage = world.peer_invoice(MSAT // 10)
    world.peer.network.is_holding = True
    world.ask_news(PayInvoices((world.order(invoice)[1],)))
    world.wait(lambda: world.peer.network.held)
    world.blocks.offer(world.peer.commitment_tx())
    world.blocks.mine()
    world.blocks.offer(world.peer.success_tx(preimage))
    stripping = set()

    def strip(source, query, answer):
        """Let the first source that is asked for a block strip all that it serves."""
        if not isinstance(query, BlockQuery) or (stripping and source not in stripping):
            return answer
        stripping.add(source)
        mined = world.blocks.real.transactions_at(query.height)
        stripped = [changed(tx, raw=blocks.without_witness(tx)) for tx in mined]
        return BlockPiece(blocks.raw_block(answer.data[:80], stripped))

    world.serve = strip
    world.mine()
    world.sync()
    assert stripping
    return preimage, [item for taken in world.sight().traces[world.channel_id].taken for item in taken.items]


def test_a_block_without_its_witnesses_is_refused_and_fetched_from_a_fellow(make):
    world = make()
    preimage, read = preimages_past_a_stripping_source(world)
    assert read == [preimage]
    # The script of the second level became known only after that block was read.
    traces = world.member("node0").claiming.look().sight.traces
    assert traces[world.channel_id].seconds
    world.wait(lambda: world.sight().traces == traces)
    assert world.member(SMALL).claiming.has_preimage(hash_of(preimage))


def test_a_block_without_a_witness_commitment_is_refused_if_it_spends_from_a_commitment():
    parties = Parties()
    channel = parties.channel(b"f" * 32, 7)
    close = parties.commitment(channel, is_ours=False)
    sweep = Tx((Input(close.txid(), 2, 1),), (Output(1_000, b"\x51"),))
    channels = proven_channels.ProvenChannels(b"w", OracleRule((), 1))
    channels.follow(ChainWork((watch_of(parties.group, channel),), {}, {}), 1, None)
    mined = [blocks.stripped_transaction(tx.to_bytes(witness=False)) for tx in (close, sweep)]
    with pytest.raises(ValueError, match="no witness"):
        channels.add(1, b"h", mined)
    assert channels.next_height(1) == 1


def test_if_witnesses_were_not_checked_the_preimage_would_be_hidden(make, monkeypatch):
    monkeypatch.setattr(blocks, "_check_witness_commitment", lambda parsed: None)
    monkeypatch.setattr(proven_channels, "_check_witnesses", lambda *_: None)
    assert preimages_past_a_stripping_source(make())[1] == []
