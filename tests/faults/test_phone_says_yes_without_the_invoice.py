"""A phone approves a payment that was typed on it only in the PSBT that it showed.

The first device drafts the PSBT, is the other signer of a 2-of-3, and may be compromised. If it could strip a
lockup's proof, the phone would apply no swap rules and store no terms for a refund.
"""

import asyncio
import time
from contextlib import suppress

import pytest
from money.test_phone_remembers import as_phone, seed_of
from msgspec.structs import replace
from profiles.shipped import texts
from worlds.btcd import MINER
from worlds.first_device import Drafts
from worlds.paper_money import POLICY, a_home
from worlds.swaps import invoice, locking, swap_for, without_proof

from cluster.errors import ClusterError, StateError
from cluster.features.phone.device.host import Journal
from cluster.features.phone.device.node import ANCHOR, AnchorRecord
from cluster.features.phone.device.wallet.paying import Paying
from cluster.features.phone.device.wallet.wallet_acts import Draft
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.log import Head
from cluster.protocol.wallets.charter import LeafPlan
from cluster.signer.node.owner_commands import Answer
from cluster.signer.peers.heads import OBJECTION_MS
from taproot import Coin, Network, OutPoint, Payment, WalletPath, address_to_script, build_psbt


def anchored(world, records, things):
    """Anchor the records as a phone's journal does, so that the node need not wait for its peers."""
    head = Head().after(records)
    return Journal(world, records, {ANCHOR: encode(AnchorRecord(0, head.height, head.hash))})


@pytest.fixture(autouse=True)
def _impatient_and_anchored(monkeypatch):
    monkeypatch.setattr("cluster.features.phone.device.wallet.paying.PATIENCE_MS", 200)
    monkeypatch.setattr("money.test_phone_remembers.Journal", anchored)


def phone_with_drafts(home, *drafts):
    """Run the first node as a signing phone, with a first device that returns these drafts in turn."""
    node, journal, world = as_phone(home)
    asyncio.run(node.ask({"do": "confirm-clock"}, seed_of(home)))
    started = world.now
    world.now = lambda: replace(started(), monotonic_ms=started().monotonic_ms + OBJECTION_MS + 1)
    asyncio.run(node.tick())
    assert node.node.heads.settled
    return Paying(node, journal, world, Drafts(home, *drafts))


def ask(home, psbt, leaf=""):
    request_id = home.world.request(home.wallet, psbt, leaf=leaf).subject.request_id
    assert home.world.run(lambda: home.world.node("node0").ticket(request_id) is not None)
    return request_id


def test_an_invoice_that_it_has_paid_is_not_paid_again(tmp_path):
    home = a_home(tmp_path, policy=texts("solo").text.partition("\ntests:\n")[0] + "\n")
    world, public = home.world, home.wallet.public
    text = invoice(int(time.time()), 50_000_000, expiry=86_400)
    first, second = (locking(public, swap_for(text), coin=coin) for coin in ("first", "second"))

    def asked(psbt):
        view = world.request(home.wallet, psbt)
        assert world.run(lambda: world.node("node0").ticket(view.subject.request_id) is not None)
        return view

    world.stop("node2")
    paid = asked(first)
    assert world.run(lambda: world.node("node1").ticket(paid.subject.request_id) is not None)
    for name in ("node0", "node1"):
        world.answer(name, Answer(paid.subject.request_id, True))
    assert world.run(lambda: paid.final is not None)
    honest = asked(locking(public, swap_for(text), coin="control")).subject.request_id
    assert "policy-invoice-twice" in world.node("node0").ticket(honest).judgement.codes

    # The first device says "not paid", so the owner types the invoice again. It drafts one PSBT, and asks for another.
    bare = asked(without_proof(second)).subject.request_id

    paying, warned = phone_with_drafts(home, second), None
    with suppress(ClusterError):  # refusing is also correct
        shown = asyncio.run(paying.answer(Draft("vault", text, "")))
        warned = bool(shown["paid_s"] or shown["warnings"])
        asyncio.run(paying.pay(shown["spend"], seed_of(home)))
    judgement = paying.running.node.ticket(bare).judgement
    assert judgement.decision in {Decision.ASK, Decision.REFUSE}, (
        f"{judgement.decision!r}; the screen warned: {warned}"
    )
    assert warned


ASKS = (
    POLICY.replace("then: approve", "then: ask").replace(
        "limits:\n", "limits:\n  swaps: {fee: 2_000sat, fee_share: 1%, timeout: 7d, open: 30}\n"
    )
    + "  - {name: invoices, when: {pays_only: [invoices]}, then: ask}\n"
)


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    leaf = LeafPlan("blocks", "multi", (0, 1, 2), 2, older=1)
    return a_home(tmp_path_factory.mktemp("home"), leaf, policy=ASKS)


def fresh(label):
    return invoice(int(time.time()), label=label, expiry=86_400)


def decision(paying, request_id):
    return paying.running.node.ticket(request_id).judgement.decision


def test_of_several_requests_for_one_transaction_the_shown_one_is_approved(home):
    text = fresh("several")
    shown, other = (locking(home.wallet.public, swap_for(text), coin=text, height=at) for at in (100, 101))
    others, wanted = [ask(home, without_proof(shown)), ask(home, other)], ask(home, shown)
    paying = phone_with_drafts(home, shown)
    draft = asyncio.run(paying.answer(Draft("vault", text, "")))
    assert not draft["paid_s"]
    assert asyncio.run(paying.pay(draft["spend"], seed_of(home)))["id"] == wanted.hex()
    assert decision(paying, wanted) is Decision.APPROVE
    assert [decision(paying, request_id) for request_id in others] == [Decision.ASK] * 2


def test_the_same_psbt_by_a_recovery_leaf_is_not_approved(home):
    psbt = build_psbt(
        home.wallet.public,
        coins=[Coin(OutPoint(b"l" * 32, 0), 100_000, WalletPath(0, 0))],
        payments=[Payment(address_to_script(MINER, Network.REGTEST), 40_000)],
        fee_sats=500,
        change=WalletPath(1, 0),
        sequence=1,
    )
    by_leaf = ask(home, psbt, "blocks")
    paying = phone_with_drafts(home, psbt)
    draft = asyncio.run(paying.answer(Draft("vault", MINER, "40_000sat")))
    assert asyncio.run(paying.pay(draft["spend"], seed_of(home)))["id"] == ""
    assert decision(paying, by_leaf) is Decision.ASK


def test_an_older_screen_does_not_approve_a_newer_draft_of_the_same_transaction(home):
    text = fresh("older screen")
    drafts = [locking(home.wallet.public, swap_for(text), coin=text, height=at) for at in (100, 101)]
    paying = phone_with_drafts(home, *drafts)
    older, _ = (asyncio.run(paying.answer(Draft("vault", text, ""))) for _ in drafts)
    with pytest.raises(StateError):
        asyncio.run(paying.pay(older["spend"], seed_of(home)))


def test_the_approve_screen_approves_one_psbt(home):
    text = fresh("approve screen")
    psbt = locking(home.wallet.public, swap_for(text), coin=text)
    shown, other = (
        ask(home, psbt),
        ask(home, locking(home.wallet.public, swap_for(text), coin=text, height=101)),
    )
    paying = phone_with_drafts(home)
    asyncio.run(paying.running.ask({"do": "answer", "id": shown.hex(), "yes": True}, seed_of(home)))
    assert (decision(paying, shown), decision(paying, other)) == (Decision.APPROVE, Decision.ASK)
    pending = asyncio.run(paying.running.ask({"do": "pending"}))["pending"]
    assert other.hex() in [request["id"] for request in pending]
