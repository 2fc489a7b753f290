"""Our offers to close fit peers that act as the sources of Eclair and lnd do, and use no nonce twice."""

import pytest
from msgspec.structs import replace
from worlds.bolt_peer import SCRIPT
from worlds.channel_members import HOST
from worlds.channels import Cluster

from assent._client.channels.status.health import health_of
from cluster.features.channels.host.closing import close_status, closing
from cluster.protocol.requests.service.channel_results import ChannelPhase
from lightning.bolt3.closing import build
from lightning.terms import Limits
from lightning.wire import messages as wire


@pytest.fixture(autouse=True)
def _short_waits(monkeypatch):
    monkeypatch.setattr(closing, "ANSWER_MS", 4_000)
    monkeypatch.setattr(close_status, "NO_OFFER_MS", 5_000)


def opened(their_sats=0, dust_sats=546):
    cluster = Cluster()
    cluster.peer.limits, cluster.peer.offers_close = Limits(dust_sats, 450_000_000, 10_000, 1, 720, 30), False
    cluster.open()
    if their_sats:
        assert cluster.pay_invoice(cluster.peer_invoice(1_000 * their_sats)[0]).preimage
    return cluster


def offers(cluster):
    return [message for message in cluster.peer.heard if isinstance(message, wire.ClosingComplete)]


def expect(peer, label, dust_sats):
    """Let the peer read the signature `label`, and drop its output below `dust_sats`. It warns of a wrong one."""

    def answer(offer):
        ours = replace(peer.terms.ours, limits=replace(peer.limits, dust_sats=dust_sats))
        parts = replace(peer.terms, ours=ours), peer._balances(peer.local), SCRIPT, offer.closer_script
        tx = build(*parts, offer.fee_sats, 0, we_pay=False, has_their_output=True)
        theirs, nonce = getattr(offer, label)
        session, psig = peer._partial(tx.digest(), peer._closee, nonce)
        try:
            peer._finish(tx, session, psig, theirs, nonce)
        except AssertionError:
            peer.outbox.append(wire.Warn(peer.id, b"invalid close signature"))
        else:
            echo = peer.id, offer.closer_script, SCRIPT, offer.fee_sats, 0
            peer.outbox.append(wire.ClosingSig(*echo, **{label: psig}))

    peer._on_ClosingComplete = answer


@pytest.mark.parametrize(
    ("sats", "announced", "label", "drops_below", "outputs", "attempts"),
    [
        pytest.param(500, 546, "closer_and_closee", 330, 2, 1, id="eclair"),
        pytest.param(340, 354, "closer_and_closee", 354, 1, 1, id="lnd"),
        pytest.param(340, 354, "closer_and_closee", 330, 2, 2, id="eclair-with-the-limit-of-lnd"),
        pytest.param(900, 546, "closer_only", 1_000, 1, 1, id="uneconomical"),
        pytest.param(200, 546, "closer_only", 330, 1, 1, id="dust"),
    ],
)
def test_a_peer_with_a_small_balance_finds_its_version(
    sats, announced, label, drops_below, outputs, attempts
):
    cluster = opened(sats, announced)
    expect(cluster.peer, label, drops_below)
    cluster.close()
    assert cluster.finish().view.returned_sats == 1_000_000 - sats - 400
    assert (len(cluster.peer.closes[0].outputs), len(offers(cluster))) == (outputs, attempts)
    nonces = [it[1] for offer in offers(cluster) for it in (offer.closer_only, offer.closer_and_closee) if it]
    assert len(set(nonces)) == len(nonces) == attempts * (1 if sats < 294 else 2)


def test_a_peers_offer_above_its_balance_does_not_stop_ours():
    cluster = opened(900)
    peer = cluster.peer
    peer.shut_down()
    cluster.wait(lambda: peer._their_script)
    signed = bytes(32), peer._closee.pubnonce
    peer.outbox.append(
        wire.ClosingComplete(peer.id, SCRIPT, peer._their_script, 1_540, 0, closee_only=signed)
    )
    cluster.close()
    assert cluster.finish().view.returned_sats == 1_000_000 - 900 - 400
    assert not any(isinstance(message, wire.ClosingSig) for message in peer.heard)


@pytest.mark.parametrize("warns", [True, False])
def test_an_unanswered_offer_is_repeated_but_only_for_a_new_nonce(warns):
    cluster, nonces = opened(), []
    peer = cluster.peer
    cluster.close(fee_sats=200)
    cluster.wait(lambda: cluster.blocks.mempool)

    def decline(offer):
        nonces.append(peer._closee.pubnonce)
        peer.outbox += [wire.Warn(peer.id, b"wait three blocks")] * warns

    peer._on_ClosingComplete = decline
    cluster.close(fee_sats=900)
    trouble = cluster.wait_for(lambda shown: shown.trouble and len(nonces) == 2).trouble
    assert (trouble.tag, "three blocks" in trouble.reason) == ("close-unanswered", warns)
    assert len(set(nonces)) == 2
    del peer._on_ClosingComplete
    cluster.close(fee_sats=2_000)
    assert cluster.wait_for(lambda shown: shown.close.paid_sats == 2_000).trouble is None


def test_a_peer_that_repeats_its_nonce_is_not_asked_to_sign_with_it_again():
    cluster = opened()
    peer, honest = cluster.peer, cluster.peer._on_ClosingComplete

    def repeat_nonce(offer):
        used = peer._closee.pubnonce
        honest(offer)
        peer.outbox[-1] = replace(peer.outbox[-1], next_closee_nonce=used)

    peer._on_ClosingComplete = repeat_nonce
    cluster.close()
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.close(fee_sats=900)
    assert cluster.wait_for(lambda shown: shown.trouble).trouble.tag == "peer-violation"
    assert len(offers(cluster)) == 1


def test_a_shutdown_without_an_offer_is_a_finding_and_never_costs_a_fee_unasked():
    cluster = opened()
    cluster.peer.shut_down()
    assert cluster.wait_for(ChannelPhase.CLOSING).trouble is None
    assert cluster.wait_for(lambda shown: shown.trouble).trouble.tag == "close-no-offer"
    cluster.mine(3_000)
    cluster.run(ms=3_000)
    health = health_of(cluster.wallet, cluster.roster, cluster.status(), [5_000_000])
    [finding] = [
        it for it in health.findings if f"assent channel close {cluster.channel_id.hex()[:12]}" in str(it)
    ]
    assert "--force" not in str(finding) and not offers(cluster) and not cluster.blocks.mempool
    cluster.close()
    assert cluster.finish().phase is ChannelPhase.CLOSED


def test_a_restart_does_not_hide_for_long_that_the_peer_offers_nothing(monkeypatch):
    monkeypatch.setattr(close_status, "NO_OFFER_MS", 600_000)
    cluster = opened()
    cluster.peer.shut_down()
    cluster.wait_for(ChannelPhase.CLOSING)
    cluster.restart(HOST)
    cluster.wait_for(lambda shown: shown.trouble and shown.trouble.tag == "close-no-offer", ms=40_000)
