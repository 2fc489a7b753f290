# tier: ci
"""`chain.nodes` against peers that behave like Bitcoin Core."""

from __future__ import annotations

import threading
from contextlib import closing
from pathlib import Path

import pytest
from btclib.p2p import Inv, Inventory, InventoryType, Reject, TxPayload
from btclib.tx import OutPoint, Tx, TxIn, TxOut
from worlds.core_peer import CorePeer, a_long_chain
from worlds.paper_peer import HangUp, PaperPeer, with_block

from chain.nodes import Nodes
from chain.source import ChainFault, NoEvidence, NotTaken
from taproot import Network

OWN, OTHER = b"\x51\x20" + b"\x07" * 32, b"\x51\x20" + b"\x09" * 32
BLOCKS = a_long_chain([OWN, *[OTHER] * 299])
FEW = BLOCKS[:6]
TX = Tx(2, 0, [TxIn(OutPoint(b"\x01" * 32, 0))], [TxOut(1_000, OTHER)])


RAW = TX.serialize(include_witness=True)


@pytest.fixture
def short_wait(monkeypatch):
    monkeypatch.setattr("chain.broadcast.EVIDENCE_WAIT_S", 0.3)


def connect(folder: Path, *peers: CorePeer) -> closing[Nodes]:
    return closing(Nodes(folder / "headers", Network.REGTEST, [one.place for one in peers]))


def test_greeting_headers_filters_and_blocks(tmp_path: Path) -> None:
    with CorePeer(FEW) as one, CorePeer(FEW) as other, connect(tmp_path, one, other) as nodes:
        assert nodes.follow().height == 5
        assert [height for height, _ in nodes.blocks([OWN], 0, 5)] == [1]


def test_what_both_nodes_took_counts_as_sent(tmp_path: Path) -> None:
    with CorePeer(FEW) as one, CorePeer(FEW) as other, connect(tmp_path, one, other) as nodes:
        nodes.sender(is_urgent=False).send(RAW)
        assert one.mempool == other.mempool == [TX.id]


def test_the_line_still_works_after_sending(tmp_path: Path) -> None:
    with CorePeer(FEW) as one, connect(tmp_path, one) as nodes:
        nodes.sender(is_urgent=False).send(RAW)
        assert nodes.follow().height == 5


def test_no_rate_is_proposed_that_both_nodes_said_they_drop(tmp_path: Path) -> None:
    with (
        CorePeer(FEW, least_kvb=5_000, refuses=True) as one,
        CorePeer(FEW, least_kvb=5_000, refuses=True) as other,
        connect(tmp_path, one, other) as nodes,
    ):
        nodes.follow()
        assert nodes.rate() >= 5


def test_one_node_is_a_block_behind(tmp_path: Path) -> None:
    with (
        CorePeer(FEW) as one,
        CorePeer(FEW[:-1]) as late,
        CorePeer(FEW) as third,
        connect(tmp_path, one, late, third) as nodes,
    ):
        assert nodes.follow().height >= 4


def test_the_first_node_is_pruned_and_the_second_has_the_block(tmp_path: Path) -> None:
    with (
        CorePeer(BLOCKS, pruned=True) as one,
        CorePeer(BLOCKS) as full,
        connect(tmp_path, one, full) as nodes,
    ):
        nodes.follow()
        assert [height for height, _ in nodes.blocks([OWN], 0, 300)] == [1]


def test_a_pruned_node_alone_is_called_so(tmp_path: Path) -> None:
    with CorePeer(BLOCKS, pruned=True) as one, connect(tmp_path, one) as nodes:
        nodes.follow()
        with pytest.raises(ChainFault, match="pruned"):
            list(nodes.blocks([OWN], 0, 300))


def test_a_third_node_is_asked_for_a_block_that_two_have_pruned(tmp_path):
    with (
        CorePeer(BLOCKS, pruned=True) as one,
        CorePeer(BLOCKS, pruned=True) as other,
        CorePeer(BLOCKS) as full,
        connect(tmp_path, one, other, full) as nodes,
    ):
        nodes.follow()
        assert [height for height, _ in nodes.blocks([OWN], 0, 300)] == [1]


def test_a_pruned_node_serves_every_block_that_is_asked_of_it(tmp_path):
    with CorePeer(BLOCKS, pruned=True) as one, connect(tmp_path, one) as nodes:
        nodes.follow()
        assert len(list(nodes.blocks([OTHER], 13, 20))) == 8
        assert "pruned" in nodes.warnings()[0]


@pytest.mark.parametrize("late_first", [True, False])
@pytest.mark.parametrize("lag", [1, 2, 6])
def test_two_nodes_are_asked_up_to_their_common_tip(tmp_path, lag, late_first):
    with CorePeer(BLOCKS[:21]) as ahead, CorePeer(BLOCKS[: 21 - lag]) as late:
        peers = (late, ahead) if late_first else (ahead, late)
        with connect(tmp_path, *peers) as nodes:
            assert nodes.follow().height == nodes.follow().height == 20 - lag
            assert len(list(nodes.blocks([OTHER], 0, 20 - lag))) == 19 - lag
            assert nodes.rate() == 0.1


@pytest.mark.parametrize("lag", [2, 7, 8, 20])
def test_a_node_that_lags_is_replaced(tmp_path, lag):
    with (
        CorePeer(BLOCKS[: 21 - lag]) as late,
        CorePeer(BLOCKS[:21]) as one,
        CorePeer(BLOCKS[:21]) as spare,
        connect(tmp_path, late, one, spare) as nodes,
    ):
        assert nodes.follow().height == 20
        assert str(late.place[1]) not in nodes.where


def test_a_node_far_behind_does_not_freeze_the_wallet_in_silence(tmp_path):
    with CorePeer(BLOCKS[:9]) as late, CorePeer(BLOCKS[:21]) as one, connect(tmp_path, late, one) as nodes:
        text = f"{late.place[1]}: it is more than 6 blocks behind"
        with pytest.raises(ChainFault, match=text):
            nodes.follow()


def test_a_node_that_lags_takes_back_no_block_that_was_agreed_on(tmp_path):
    with CorePeer(FEW) as one, CorePeer(FEW) as other, CorePeer(FEW[:-1]) as late:
        with connect(tmp_path, one, other) as nodes:
            nodes.follow()
        with connect(tmp_path, late, one) as nodes:
            assert nodes.follow().height == 5
            assert [height for height, _ in nodes.blocks([OTHER], 5, 5)] == [5]


def test_a_node_on_a_fork_of_equal_work_is_asked_up_to_the_fork(tmp_path):
    rival = with_block(FEW[:-1])
    with CorePeer(FEW) as one, CorePeer(rival) as other, connect(tmp_path, one, other) as nodes:
        assert nodes.follow().height == 4


def test_a_new_connection_after_a_lost_one_is_greeted(tmp_path):
    with CorePeer(FEW) as one, connect(tmp_path, one) as nodes:
        one.disconnect()
        assert nodes.follow().height == 5
        one.disconnect()
        nodes.follow()
        one.disconnect()
        assert nodes.follow().height == 5


@pytest.mark.parametrize("command", ["getheaders", "getcfheaders", "getcfilters", "getdata"])
def test_a_node_that_hangs_up_at_any_step_is_replaced(tmp_path, command):
    def hang_up(payload):
        raise HangUp

    with (
        CorePeer(FEW) as bad,
        CorePeer(FEW) as one,
        CorePeer(FEW) as spare,
        connect(tmp_path, bad, one, spare) as nodes,
    ):
        bad.answers[command] = hang_up
        assert nodes.follow().height == 5
        assert [height for height, _ in nodes.blocks([OWN], 0, 5)] == [1]


def test_what_both_nodes_dropped_in_silence_is_not_called_broadcast(tmp_path, short_wait):
    with (
        CorePeer(FEW, least_kvb=5_000, refuses=True) as one,
        CorePeer(FEW, refuses=True) as other,
        connect(tmp_path, one, other) as nodes,
        pytest.raises(NoEvidence, match="feefilter is 5sat/vB"),
    ):
        nodes.sender(is_urgent=False).send(RAW)


def test_evidence_from_one_node_is_enough(tmp_path):
    with CorePeer(FEW, refuses=True) as one, CorePeer(FEW) as other, connect(tmp_path, one, other) as nodes:
        nodes.sender(is_urgent=False).send(RAW)
        assert (one.mempool, other.mempool) == ([], [TX.id])


def test_a_transaction_that_a_node_drops_right_after_the_handshake_is_sent_again(tmp_path):
    class NotReady(CorePeer):
        def _manner(self, state, command, payload):
            if command == "tx" and not state.get("is_ready"):
                state["is_ready"] = True
                return []
            return super()._manner(state, command, payload)

    with NotReady(FEW) as peer, connect(tmp_path, peer) as nodes:
        nodes.sender(is_urgent=False).send(RAW)
        assert peer.mempool == [TX.id]


def test_a_rebroadcast_sends_a_transaction_only_to_a_peer_that_lacks_it(tmp_path):
    sent = []
    with PaperPeer(FEW) as peer, connect(tmp_path, peer) as nodes:
        peer.answers["tx"] = lambda raw: sent.append(raw) or ()
        nodes.sender(is_urgent=False).offer(RAW)
        assert sent == [RAW]
        nodes.sender(is_urgent=False).offer(RAW)
        assert sent == [RAW]


def test_a_rebroadcast_has_its_own_short_wait_and_needs_evidence(tmp_path, monkeypatch):
    monkeypatch.setattr("chain.broadcast.EVIDENCE_WAIT_S", None)
    monkeypatch.setattr("chain.broadcast.REPEAT_WAIT_S", 0.3)
    with CorePeer(FEW, refuses=True) as peer, connect(tmp_path, peer) as nodes, pytest.raises(NoEvidence):
        nodes.sender(is_urgent=False).offer(RAW)


def test_whole_blocks_are_served_whatever_their_filters_say(tmp_path):
    with CorePeer(FEW) as peer, connect(tmp_path, peer) as nodes:
        nodes.follow()
        served = [(height, seen[0].txid[::-1]) for height, seen in nodes.whole_blocks(1, 5)]
        assert served == [(height, FEW[height].transactions[0].id) for height in range(1, 6)]


def test_a_node_that_takes_no_transactions_is_named(tmp_path):
    with CorePeer(FEW, blocks_only=True) as one, connect(tmp_path, one) as nodes:
        assert "takes no transactions" in nodes.warnings()[0]
        with pytest.raises(ChainFault, match=f"{one.place[1]} takes no transactions") as fault:
            nodes.sender(is_urgent=False).send(RAW)
        assert not isinstance(fault.value, NoEvidence | NotTaken)


def test_the_transaction_goes_to_a_further_node_that_takes_it(tmp_path):
    with (
        CorePeer(FEW, blocks_only=True) as one,
        CorePeer(FEW, blocks_only=True) as other,
        PaperPeer(FEW) as relays,
        connect(tmp_path, one, other, relays) as nodes,
    ):
        nodes.sender(is_urgent=False).send(RAW)
        assert list(relays.accepted) == [TX.id]


def test_an_announcement_is_evidence_and_other_transactions_are_none(tmp_path, short_wait):
    another = Tx(2, 0, TX.vin, [TxOut(999, OTHER)])
    with PaperPeer(FEW) as peer, connect(tmp_path, peer) as nodes:
        peer.answers["tx"] = lambda raw: [
            TxPayload(another, True),
            Inv([Inventory(InventoryType.MSG_TX, another.id)]),
        ]
        with pytest.raises(NoEvidence):
            nodes.sender(is_urgent=False).send(RAW)
        peer.answers["tx"] = lambda raw: [Inv([Inventory(InventoryType.MSG_TX, TX.id)])]
        nodes.sender(is_urgent=False).send(RAW)


def test_a_rejection_counts_only_if_every_node_gives_one(tmp_path, short_wait):
    with PaperPeer(FEW) as rejects, CorePeer(FEW, refuses=True) as silent:
        rejects.answers["tx"] = lambda raw: [Reject("tx", 0x10, "no\x1b[2J", TX.id)]
        with connect(tmp_path, rejects, silent) as nodes, pytest.raises(NoEvidence, match="rejects it"):
            nodes.sender(is_urgent=False).send(RAW)
        with connect(tmp_path, rejects) as nodes, pytest.raises(NotTaken) as fault:
            nodes.sender(is_urgent=False).send(RAW)
        assert str(fault.value).isprintable()


@pytest.mark.parametrize(
    ("filters_kvb", "least_kvb", "rate"),
    [((5_000, 2_000), 2_000, 2), ((400_000, 400_000), 400_000, 10), ((9_170_997, 3_000), 3_000, 3)],
)
def test_a_fee_filter_raises_the_rate_only_so_far(tmp_path, filters_kvb, least_kvb, rate):
    with (
        CorePeer(FEW, least_kvb=filters_kvb[0]) as one,
        CorePeer(FEW, least_kvb=filters_kvb[1]) as other,
        connect(tmp_path, one, other) as nodes,
    ):
        nodes.follow()
        assert (nodes.least_rate_kvb(), nodes.rate()) == (least_kvb, rate)


def test_a_peer_that_serves_the_transaction_at_once_does_not_keep_it_from_the_other(tmp_path):
    with PaperPeer(FEW) as eager, PaperPeer(FEW) as slow, connect(tmp_path, eager, slow) as nodes:
        slow.answers["tx"] = lambda raw: threading.Event().wait(0.3) or ()
        nodes.sender(is_urgent=False).send(RAW)
        assert TX.id in slow.accepted


MANY = [Tx(2, 0, [TxIn(OutPoint(b"\x02" * 32, vout))], TX.vout) for vout in range(5)]
MANY_RAW = [tx.serialize(include_witness=True) for tx in MANY]


def test_transactions_reach_each_peer_in_order_over_one_connection(tmp_path):
    with CorePeer(FEW) as one, CorePeer(FEW) as other, connect(tmp_path, one, other) as nodes:
        one.trickle_s = 0.1
        assert nodes.sender(is_urgent=False).offer_many(MANY_RAW) == [None] * 5
        assert one.mempool == other.mempool == [tx.id for tx in MANY]
        assert one.relay_connections == other.relay_connections == 1


def test_each_of_many_transactions_is_judged_alone(tmp_path):
    replies = {
        MANY_RAW[1]: [Reject("tx", 0x10, "bad input", MANY[1].id)],
        MANY_RAW[3]: [Reject("tx", 0x10, "about another", TX.id)],
    }
    sent = set()
    with PaperPeer(FEW) as peer, connect(tmp_path, peer) as nodes:
        peer.accepted[MANY[0].id] = MANY[0]
        peer.answers["tx"] = lambda raw: sent.add(raw) or replies.get(raw, ())
        faults = nodes.sender(is_urgent=False).offer_many(MANY_RAW)
    assert [fault and type(fault) for fault in faults] == [None, NotTaken, None, NoEvidence, None]
    assert sent == set(MANY_RAW[1:])


def test_a_peer_that_hangs_up_leaves_in_doubt_only_what_it_has_not_shown(tmp_path):
    with CorePeer(FEW) as peer, connect(tmp_path, peer) as nodes:
        peer.trickle_s = 0
        nodes.sender(is_urgent=False).offer(MANY_RAW[0])
        manner = peer._manner

        def hanging_up(state, command, payload):
            if command == "tx":
                raise HangUp
            return manner(state, command, payload)

        peer._manner = hanging_up
        assert [
            fault and type(fault) for fault in nodes.sender(is_urgent=False).offer_many(MANY_RAW[:2])
        ] == [None, NoEvidence]
