# tier: all
"""`assent channel close` exits with 0 only for a close that nodes relay, and otherwise says what helps."""

import pytest
from msgspec.structs import replace
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.homely import PASS

from chain.source import ChainFault, NoEvidence, NotTaken
from cluster.features.channels.host.closing import close_status
from cluster.features.channels.process.broadcast_attempts import SURE_AFTER, Attempt, summarise
from cluster.features.channels.protocol.clients.payments import PayInvoices
from cluster.signer.node.owner_commands import Freeze
from lightning.bolt3.tx import Input, Output, Tx


class Choosy(Hosted):
    """The members' backends answer with `fault` to each close whose fee is in `refused_fees`."""

    push_msat, refused_fees, fault = 300_000_000, range(0), NotTaken("min relay fee not met")

    def accept(self):
        return super().accept(push_msat=self.push_msat)

    def _look(self, name):
        claiming, attempts = self.member(name).claiming, {}
        for key, held in claiming.chain_work().held.items():
            closes = [item.tx for item in held if item.kind is None]
            faults = {tx.txid(): self.fault for tx in closes if tx.fee_sats() in self.refused_fees}
            attempts[key] = Attempt(b"", (), 0, closes, faults, 1)
        claiming.broadcasts = summarise(attempts)
        super()._look(name)


@pytest.fixture
def purse(request, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(Choosy, "push_msat", 1_000 * getattr(request, "param", 300_000))
    monkeypatch.setattr("assent._client.channels.closing.closing.FIRST_ANSWER_S", 5.0)
    monkeypatch.setattr(close_status, "ANSWER_MS", 4_000)
    return Purse(lay_down(tmp_path, monkeypatch, Choosy), tmp_path, monkeypatch, capsys)


def close(purse, rate, fails=0):
    options = ("--fee", f"{rate}sat/vB") if rate else ("--force",)
    words = "channel", "close", purse.cluster.channel_id.hex(), "--yes", "--wait", "0s"
    result = purse(*words, *options, *PASS, fails=fails)
    return result["error"]["text"] if fails else result


@pytest.mark.parametrize("purse", [0, 400], indirect=True)
def test_without_a_fee_of_ours_only_the_peer_can_mend_a_refused_close(purse):
    cluster = purse.cluster
    cluster.refused_fees = range(301)
    for rate in (1, 5):
        text = close(purse, rate, fails=9)
        assert "300 sat" in text and "cannot pay" in text and "less a fee" not in purse.said
    cluster.peer.offer_close(600)
    cluster.wait_for(lambda shown: shown.close.relayed_fee_sats == 600 and shown.trouble is None)
    assert "not raised" in close(purse, 9, fails=9)


@pytest.mark.parametrize("purse", [0], indirect=True)
def test_the_peers_command_for_a_higher_fee_is_named_after_the_longest_reason(purse):
    purse.cluster.refused_fees, purse.cluster.fault = range(301), NotTaken("conflict " * 99)
    text, terms = close(purse, 1, fails=9), purse.cluster.channel.terms
    assert f"--chan_point {terms.txid[::-1].hex()}:{terms.vout} --sat_per_vbyte 5`" in text
    assert "Bitcoin nodes refuse" in text and text.endswith("restored from a copy")


def test_a_refused_or_passed_over_close_names_a_higher_fee(purse):
    cluster = purse.cluster
    cluster.refused_fees = range(500)
    assert "--fee 4sat/vB" in close(purse, 2, fails=9)
    assert close(purse, 4)["trouble"] == ""
    close(purse, 1)
    assert "616sat" in purse.said
    cluster.blocks.mempool.clear()
    cluster.mine(close_status.UNCONFIRMED_BLOCKS)
    trouble = cluster.wait_for(lambda shown: shown.trouble).trouble
    assert trouble.tag == "close-unconfirmed" and "--fee 5sat/vB" in trouble.reason


def test_another_trouble_does_not_hide_that_nodes_refuse_the_close(purse):
    purse.cluster.refused_fees = range(500)
    close(purse, 2, fails=9)
    purse.cluster.stop(purse.cluster.node_names[0])
    purse.cluster.wait_for(lambda shown: shown.trouble.tag == "members-asleep")
    close(purse, 2, fails=9)


def test_an_earlier_close_does_not_pass_for_a_higher_fee(purse):
    close(purse, 4)
    purse.cluster.refused_fees = range(617, 770)
    assert "616 sat" in close(purse, 4.5, fails=9)
    purse.cluster.peer._on_ClosingComplete = lambda offer: None
    assert "1,540 sat" in close(purse, 10, fails=5)


@pytest.mark.parametrize("fault", [Choosy.fault, ChainFault("connection refused")], ids=["refusal", "outage"])
def test_a_forced_close_that_no_backend_took_is_no_success(purse, fault):
    purse.cluster.refused_fees, purse.cluster.fault = range(10**6), fault
    assert ("nodes refuse" in close(purse, None, fails=5)) == isinstance(fault, NotTaken)


def test_a_refused_forced_close_names_both_causes_after_the_longest_reason(purse):
    purse.cluster.refused_fees, purse.cluster.fault = range(10**6), NotTaken("conflict " * 99)
    text = close(purse, None, fails=5)
    assert "the peer's commitment" in text and "Core 28 or later" in text


def test_a_close_names_the_payment_that_it_waits_for(purse):
    cluster = purse.cluster
    cluster.peer.network.is_holding = True
    payment_id, order = cluster.order(cluster.peer_invoice(20_000_000)[0])
    cluster.ask_news(PayInvoices((order,)))
    cluster.wait(lambda: cluster.peer.network.held)
    text, [htlc] = close(purse, 4, fails=5), cluster.channel.ours[-1].balances.htlcs
    assert payment_id.hex()[:12] in text and f"block {htlc.expiry:,}" in text and "--force" not in text
    shown = purse.printed("channel", "show", cluster.channel_id.hex(), *PASS)
    assert ": closing" in shown and htlc.payment_hash.hex() in shown
    cluster.mine(htlc.expiry + 1 - cluster.blocks.tip)
    assert "--force" in close(purse, 4, fails=5)


@pytest.mark.parametrize(
    ("peer_is", "said"), [("silent", "not agreed"), ("gone", "not connected"), ("forgetful", "not resumed")]
)
def test_a_peer_that_does_not_take_part_is_named(purse, peer_is, said):
    cluster = purse.cluster
    cluster.peer.receive, cluster.peer.connected = lambda message: None, lambda: None
    cluster.is_peer_up = peer_is != "gone"
    if peer_is != "silent":
        cluster.cut()
    text = close(purse, 4, fails=5)
    assert said in text and text.count("--force") == 1


@pytest.mark.parametrize("number", [1, SURE_AFTER])
@pytest.mark.parametrize("kind", [NotTaken, NoEvidence, ChainFault])
def test_a_member_tells_a_refusal_from_an_outage_and_from_a_replacement(kind, number):
    spend, coin, key = Input(bytes(32), 0, 0), Output(9_000, b"q"), bytes(32)
    cheap, dear = (Tx((spend,), (Output(sats, b"q"),), 0, (coin,)) for sats in (8_900, 8_000))
    faults, is_outage = {cheap.txid(): kind("no")}, kind is ChainFault
    alone = Attempt(b"", (), 0, [cheap], faults, number)
    told, is_sure = summarise({key: alone}), number == SURE_AFTER and not is_outage
    assert (bool(alone.outage), told.warnings) == (is_outage, ())
    forced = Tx((Input(bytes(32), 0, 0x80 << 24),), cheap.outputs, 0x20 << 24, (coin,))
    for closes in ([], [dear, forced]):
        at_risk = Attempt(b"", (), 0, closes, {forced.txid(): kind("no")}, number)
        assert bool(summarise({key: at_risk}).warnings) == is_sure
    assert bool(told.relays) == (is_sure or kind is NotTaken)
    assert not Attempt(b"", (), 0, [cheap, dear], faults, number).failure


def test_a_slightly_higher_offer_of_the_peer_that_replaces_ours_is_no_failure(purse):
    cluster = purse.cluster
    cluster.peer.offers_close = False
    close(purse, 10)
    cluster.peer.offer_close(1_800)
    cluster.refused_fees = range(1_800)
    for name in cluster.node_names:
        cluster._look(name)
    cluster.run(ms=6_000)
    assert close(purse, 10)["trouble"] == ""


def test_the_advised_fee_replaces_the_close_that_nodes_have(purse):
    cluster = purse.cluster
    cluster.peer.offers_close = False
    close(purse, 2)
    cluster.peer.offer_close(3_080)
    cluster.run(ms=2_000)
    close(purse, 3)
    cluster.blocks.mempool.clear()
    cluster.mine(close_status.UNCONFIRMED_BLOCKS)
    assert "--fee 21sat/vB" in cluster.wait_for(lambda shown: shown.trouble).trouble.reason


def test_a_refused_close_is_no_success_once_the_members_are_silent(purse):
    cluster = purse.cluster
    cluster.refused_fees = range(500)
    close(purse, 2, fails=9)
    for name in cluster.node_names[1:]:
        cluster.stop(name)
    cluster.run(ms=40_000)
    close(purse, 2, fails=5)


def test_a_refused_request_does_not_hide_the_warning_against_force(purse):
    cluster, peer, connected = purse.cluster, purse.cluster.peer, purse.cluster.peer.connected

    def claim_a_later_state():
        connected()
        peer.outbox[-1] = replace(peer.outbox[-1], next_revocation=9)

    peer.connected, peer.receive = claim_a_later_state, lambda message: None
    cluster.cut()
    for name in cluster.node_names:
        cluster.answer(name, Freeze(cluster.wallet.wallet_id))
    cluster.run(ms=8_000)
    assert "frozen" in close(purse, 2, fails=4)
    close(purse, None)
    assert "WARNING: the peer claims a later state" in purse.said
