"""Payments between a 3-of-4 cluster of real processes and two stock lnd nodes: us - hub - shop.

`ASSENT_LND_PAYMENTS=all` cuts the connection at every message instead of at some, and pays more under the grant.
"""

import os
import time
from base64 import b64decode
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from hashlib import sha256
from typing import NamedTuple

import pytest
from e2e.tour import REPOSITORY
from worlds.approver_phone import approver_phone
from worlds.channel_cluster import DEPTH, WALLET, channel_cluster
from worlds.channel_cuts import CutCluster
from worlds.http_api import ApiClient, new_token
from worlds.lnd import TAPROOT, Lnd, confirm, until
from worlds.ports import free_port

from assent._client.settings.service_config import service_file
from assent.demo.local_cluster import CLIENT, NETWORK
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from curve import SecretScalar
from lightning.invoices import Hint, InvoiceTerms, write_invoice
from lightning.node_key import NodeKey

IS_FULL = os.environ.get("ASSENT_LND_PAYMENTS") == "all"

pytestmark = [pytest.mark.ordered, pytest.mark.lnd, *([pytest.mark.patient] if IS_FULL else [])]

SATS, PUSH_SATS = 2_000_000, 1_000_000
BASE_MSAT, PPM, MAX_HTLC_MSAT = 1_001, 1_237, 30_000_000
HUB_FLAGS = (TAPROOT, f"--bitcoin.basefee={BASE_MSAT}", f"--bitcoin.feerate={PPM}")
AMOUNTS_MSAT = [1_001 + 4_918 * n for n in range(100)]
"""Odd amounts on both sides of the dust limit."""

TIERS = """\
tiers:
  - {{name: granted, when: {{by_channel: true, pays_only: ["node:{hub}"]}}, then: grant}}
  - name: large-invoice
    when: {{by_channel: true, pays_only: anyone, sent_above: 50_000sat}}
    then: {{ask: {{people: {{treasurer: 1}}}}}}
"""
"""What this owner puts before the ready tiers. Every payment to the shop up to 50,000 sat meets only those."""


class Accounts(NamedTuple):
    """Who owns how many msat in the channels, by lnd's accounts alone."""

    ours: int
    hub: int
    shop: int


class Network:
    """The cluster, and its one channel. The hub has two public channels to the shop."""

    def __init__(self, world, hub, shop):
        self.world, self.cluster, self.hub, self.shop = world, world.cluster, hub, shop
        self._datadir = DataDir(self.cluster.datadir(CLIENT), NETWORK)
        keys = unseal_seed(self._datadir, f"the passphrase of {CLIENT}".encode()).keys(NETWORK)
        self._token = new_token(self._datadir, keys)
        self.channel = world.accept_from(hub, SATS, PUSH_SATS)
        shop.catch_up()
        world.until("gossip has come", lambda: world.pay(self.bill(1_000), "--dry-run").code == 0, 1)

    def bill(self, msat, **more):
        return self.shop.invoice(0, value_msat=msat, **more)

    def accounts(self):
        """Wait until no HTLC is left, and return the balances."""
        nodes = self.hub, self.shop
        self.world.until(
            "no HTLC is left", lambda: not any(c["pending_htlcs"] for n in nodes for c in n.channels())
        )
        hub, shop = (node("GET", "/v1/balance/channels") for node in nodes)
        hubs, shops = int(hub["local_balance"]["msat"]), int(shop["local_balance"]["msat"])
        return Accounts(int(hub["remote_balance"]["msat"]) - shops, hubs, shops)

    def moved(self, before, *, shop_msat, fee_msat):
        """Check that the shop and the hub have gained exactly this at our cost, also by the members' account."""
        expected = Accounts(
            before.ours - shop_msat - fee_msat, before.hub + fee_msat, before.shop + shop_msat
        )
        try:
            self.world.until("lnd has the expected balances", lambda: self.accounts() == expected)
        finally:
            assert self.accounts() == expected
        self.world.reaches(self.channel, phase="open", ours_sats=expected.ours // 1000)

    def forwards(self):
        events = self.hub("POST", "/v1/switch", num_max_events=10_000, end_time=2**32)["forwarding_events"]
        return [(int(event["amt_out_msat"]), int(event["fee_msat"])) for event in events]

    @contextmanager
    def serving(self):
        """Run the wallet service, and yield a client of its HTTP API."""
        settings, port = service_file(self._datadir), free_port()
        settings.touch(0o600)
        settings.write_text(f"http: {{listen: {port}}}\n")
        service = self.cluster.running[CLIENT] = self.cluster.begin(CLIENT, "service", "run")
        try:
            assert service.stdout.readline()
            yield ApiClient(port, self._token, WALLET)
        finally:
            self.cluster.stop(CLIENT)

    def pay_all(self, api, invoices):
        """Queue the payments, and return them once they are final."""
        orders = ({"key": sha256(text.encode()).hexdigest()[:16], "invoice": text} for text in invoices)
        ids = [api.post("invoice-payments", order)["payment"]["id"] for order in orders]

        def final(payment_id):
            return self.world.until(
                "a payment is final", lambda: (p := api.payment(payment_id))["final"] and p, 0.5
            )

        return list(map(final, ids))


@pytest.fixture(scope="module")
def shop(btcd, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("shop"), btcd) as node:
        yield node


@pytest.fixture(scope="module")
def hub(btcd, shop, tmp_path_factory):
    with Lnd(tmp_path_factory.mktemp("hub"), btcd, HUB_FLAGS) as node:
        link(node, shop)
        yield node


@pytest.fixture(scope="module")
def net(btcd, hub, shop, tmp_path_factory):
    options = {"kind": CutCluster, "policy": policy_for(hub), "people": {"anna": ["treasurer"]}}
    with channel_cluster(tmp_path_factory.mktemp("cluster"), btcd, 3, 4, **options) as world:
        world.run("deal", "--bits", "10").need()
        yield Network(world, hub, shop)


def policy_for(hub):
    ready = (REPOSITORY / "configs" / "channels.yaml").read_text().partition("\ntests:")[0]
    return ready.replace("tiers:\n", TIERS.format(hub=hub.key))


def link(hub, shop):
    """Open two public channels."""
    hub.fund(5 * SATS)
    hub.connect(shop)
    for count in (1, 2):
        opening = partial(hub.begin_channel, shop.key, SATS, push_sat=PUSH_SATS, private=False)
        confirm(hub.btcd, until("the hub opens a channel", opening), DEPTH)
        for node in (hub, shop):
            until("it is announced", lambda n=node, count=count: len(n("GET", "/v1/graph")["edges"]) == count)
    set_terms(hub, BASE_MSAT)


def set_terms(hub, base_msat):
    """Set the terms on which the hub forwards to the shop."""
    for channel in (each for each in hub.channels() if not each["private"]):
        txid, _, vout = channel["channel_point"].partition(":")
        terms = {"fee_rate_ppm": PPM, "time_lock_delta": 80, "max_htlc_msat": MAX_HTLC_MSAT}
        point = {"funding_txid_str": txid, "output_index": int(vout)}
        assert not hub("POST", "/v1/chanpolicy", chan_point=point, base_fee_msat=base_msat, **terms)[
            "failed_updates"
        ]


def fee_of(msat):
    return BASE_MSAT + msat * PPM // 1_000_000


def booked_sats(msat, fee_msat):
    return -(-(msat + fee_msat) // 1000)


def preimage_at(lnd, invoice):
    return b64decode(lnd.lookup(invoice)["r_preimage"]).hex()


def test_a_failed_edge_is_avoided_in_the_next_attempt(net):
    # This comes first, since the host prefers an edge that has carried a payment to the cheaper hint.
    booked = net.world.budgets_sats()[0]
    gone = {"node_id": net.hub.key, "chan_id": 300 << 40, "fee_base_msat": 1, "cltv_expiry_delta": 40}
    before, bill = net.accounts(), net.bill(700_003, route_hints=[{"hop_hints": [gone]}])
    failures = net.cluster.count("receive", "UpdateFailHtlc")
    assert net.world.pay(bill).need()["preimage"] == preimage_at(net.shop, bill)
    assert net.cluster.count("receive", "UpdateFailHtlc") == failures + 1
    net.moved(before, shop_msat=700_003, fee_msat=fee_of(700_003))
    net.world.budgets_reach(booked + booked_sats(700_003, fee_of(700_003)))


def test_an_invoice_without_an_amount_gets_the_payers(net):
    before, bill = net.accounts(), net.bill(0)
    assert net.world.pay(bill, "700sat").need()["preimage"] == preimage_at(net.shop, bill)
    net.moved(before, shop_msat=700_000, fee_msat=fee_of(700_000))


def test_a_hundred_payments_each_way_over_two_hops_are_right_to_the_millisatoshi(net):
    before, booked, earlier = net.accounts(), net.world.budgets_sats()[0], len(net.forwards())
    sendable_msat, fees = net.world.listing()["sendable_msat"], list(map(fee_of, AMOUNTS_MSAT))
    with net.serving() as api, ThreadPoolExecutor(10) as pool:
        bills = list(pool.map(net.bill, AMOUNTS_MSAT))
        paid = net.pay_all(api, bills)
        assert [(p["status"], p["channel"]["fee_msat"]) for p in paid] == [("confirmed", fee) for fee in fees]
        theirs = list(pool.map(net.shop.lookup, bills))
        assert [int(each["amt_paid_msat"]) for each in theirs] == AMOUNTS_MSAT
        assert [b64decode(each["r_preimage"]).hex() for each in theirs] == [
            p["invoice"]["preimage"] for p in paid
        ]
        net.moved(before, shop_msat=sum(AMOUNTS_MSAT), fee_msat=sum(fees))
        assert net.world.listing()["sendable_msat"] == sendable_msat - sum(AMOUNTS_MSAT) - sum(fees)
        net.world.budgets_reach(booked + sum(map(booked_sats, AMOUNTS_MSAT, fees)))

        amounts = [msat + 2 for msat in AMOUNTS_MSAT]
        ours = [api.post("invoices", {"key": f"in-{m}", "amount_msat": m})["invoice"] for m in amounts]
        sent = list(pool.map(lambda each: net.shop.send(each["invoice"], fee_limit_sat=10), ours))
        assert [(int(s["value_msat"]), int(s["fee_msat"])) for s in sent] == [(m, fee_of(m)) for m in amounts]
        for each, payment in zip(ours, sent, strict=True):
            path = f"invoices/{each['payment_hash']}"
            shown = net.world.until(
                "it is paid", lambda path=path: (i := api.get(path)["invoice"])["preimage"] and i
            )
            assert (shown["received_msat"], shown["preimage"]) == (
                each["amount_msat"],
                payment["payment_preimage"],
            )
    gain_msat, hubs_msat = sum(amounts) - sum(AMOUNTS_MSAT) - sum(fees), sum(fees) + sum(map(fee_of, amounts))
    net.moved(before, shop_msat=-gain_msat - hubs_msat, fee_msat=hubs_msat)
    net.world.until("we agree", lambda: net.world.listing()["sendable_msat"] == sendable_msat + gain_msat)
    assert sorted(net.forwards()[earlier:]) == sorted((m, fee_of(m)) for m in AMOUNTS_MSAT + amounts)


def test_a_payment_goes_in_parts_each_way(net):
    before, bill = net.accounts(), net.bill(31_000_001)
    paid = net.world.pay(bill).need()
    parts = [int(htlc["amt_msat"]) for htlc in net.shop.lookup(bill)["htlcs"] if htlc["state"] == "SETTLED"]
    assert (len(parts) > 1, sum(parts), paid["preimage"]) == (True, 31_000_001, preimage_at(net.shop, bill))
    net.moved(before, shop_msat=31_000_001, fee_msat=sum(map(fee_of, parts)))

    before, invoice = net.accounts(), net.world.invoice(30_001)
    sent = net.shop.send(invoice, fee_limit_sat=100, max_parts=8, max_shard_size_msat=9_000_001)
    assert sum(htlc["status"] == "SUCCEEDED" for htlc in sent["htlcs"]) >= 4
    assert net.world.receipt(invoice) == sent["payment_preimage"]
    net.moved(before, shop_msat=-30_001_000 - int(sent["fee_msat"]), fee_msat=int(sent["fee_msat"]))


def test_an_htlc_for_an_unknown_hash_fails(net):
    net.world.invoice(1)  # a wallet reads onions once it has made a payment or an invoice
    before = net.accounts()
    failure = net.hub.send_htlc(net.channel["funding_txid"], 20_000)["failure"]
    assert (failure["code"], failure["failure_source_index"]) == ("INCORRECT_OR_UNKNOWN_PAYMENT_DETAILS", 1)
    net.moved(before, shop_msat=0, fee_msat=0)


def test_a_large_payment_waits_for_the_phone_and_has_no_htlc_before(net):
    before, bill = net.accounts(), net.bill(50_000_001)
    adds = net.cluster.count("send", "UpdateAddHtlc")
    assert net.world.pay(bill, "--key", "large", wait_s=0).code == 5
    with approver_phone(net.cluster, "anna", net.world.gateway) as owner:
        [asked] = net.world.until("the phone asks", lambda: owner.asks({"do": "pending"})["pending"])
        assert asked["lines"][0] == f"pay 50_000.001sat to node:{net.shop.key}"
        # A later payment passes it, so the host has had every chance to add its HTLC.
        net.world.pay(net.bill(1_001)).need()
        assert net.cluster.count("send", "UpdateAddHtlc") == adds + 1
        assert (net.shop.lookup(bill)["state"], net.shop.lookup(bill)["htlcs"]) == ("OPEN", [])
        owner.asks({"do": "answer", "id": asked["id"], "yes": True}, proven=True)
        net.world.until("the shop is paid", lambda: net.shop.is_settled(bill))
    paid = net.world.pay(bill, "--key", "large").need()
    assert paid["preimage"] == preimage_at(net.shop, bill)
    fee_msat = sum(fee_of(int(htlc["amt_msat"])) for htlc in net.shop.lookup(bill)["htlcs"])
    net.moved(before, shop_msat=50_000_001 + 1_001, fee_msat=fee_msat + fee_of(1_001))


def test_a_grant_stops_exactly_at_its_sum(net):
    before, count = net.accounts(), 303 if IS_FULL else 33
    last_day = (datetime.now(UTC) + timedelta(days=2)).date().isoformat()
    terms = ("--to", f"node:{net.hub.key}", "--sum", "10000sat", "--payments", "1000", "--until", last_day)
    terms += ("--fees", "4000sat")  # open payments count with their fee caps
    for name in net.cluster.nodes:
        net.cluster.run(name, "grant", "make", "--wallet", WALLET, *terms, passphrase=True).need()
    cancelled = net.hub.invoice(5_000)
    net.hub.cancel(cancelled)
    assert net.world.pay(cancelled).facts["error"]["code"] == "invoice-rejected"
    with net.serving() as api:
        paid = net.pay_all(api, [net.hub.invoice(9_999 // count) for _ in range(count)])
    assert {payment["status"] for payment in paid} == {"confirmed"}
    # 4,001 sat are left. With its fee cap of 1%, a payment of 3,961 sat needs exactly that.
    for msat, is_covered in ((3_961_001, False), (3_961_000, True), (40_000, False)):
        bill = net.hub.invoice(0, value_msat=msat)
        done = net.world.pay(bill)
        assert (done.code, net.hub.is_settled(bill)) == (0 if is_covered else 4, is_covered), done
        assert is_covered or "policy-grant-sum" in str(done.facts)
    net.moved(before, shop_msat=0, fee_msat=13_960_000)


COMMITS = [
    (what, kind, n)
    for n in (1, 2)
    for what in ("send", "receive")
    for kind in ("CommitmentSigned", "RevokeAndAck")
]
CUTS = [
    *(("out", *cut) for cut in (("send", "UpdateAddHtlc", 1), ("receive", "UpdateFulfillHtlc", 1), *COMMITS)),
    *(("in", *cut) for cut in (("receive", "UpdateAddHtlc", 1), ("send", "UpdateFulfillHtlc", 1), *COMMITS)),
]


@pytest.mark.parametrize(("way", "what", "kind", "count"), CUTS if IS_FULL else CUTS[1::5])
def test_a_cut_at_any_message_of_a_payment_loses_nothing(net, way, what, kind, count):
    before, cuts, msat = net.accounts(), net.cluster.count("cut"), 400_000
    invoice = net.bill(msat) if way == "out" else net.world.invoice(msat // 1000)
    with ThreadPoolExecutor(1) as pool:
        with net.cluster.cutting(what, kind, count):
            paying = pool.submit(
                net.world.pay if way == "out" else partial(net.shop.send, fee_limit_sat=10), invoice
            )
            net.world.until("the connection is cut", lambda: net.cluster.count("cut") > cuts)
        net.world.returns_to(net.hub, net.channel)
    if way == "out":
        assert paying.result().need()["preimage"] == preimage_at(net.shop, invoice)
        net.moved(before, shop_msat=msat, fee_msat=fee_of(msat))
    else:
        assert net.world.receipt(invoice) == paying.result()["payment_preimage"]
        net.moved(before, shop_msat=-msat - fee_of(msat), fee_msat=fee_of(msat))


def test_bad_input_gets_one_line_and_leaves_the_budget_right(net):
    booked, paid = net.world.budgets_sats()[0], net.bill(5_000)
    before = net.accounts()
    net.world.pay(paid).need()
    expired, cancelled = net.bill(5_000, expiry=1, cltv_expiry=80), net.bill(900_000)
    net.shop.cancel(cancelled)
    until("it has expired", lambda: time.time() > int(net.shop.decode(expired)["timestamp"]) + 2)

    def refuses(invoice, code, exit_code, *options):
        done = net.world.pay(invoice, *options)
        assert (done.facts["error"]["code"], done.code) == (code, exit_code), done
        assert done.facts["error"]["text"].isprintable()

    refuses(expired, "invoice-expired", 2)
    refuses(paid, "invoice-already-paid", 4)
    refuses(net.bill(0), "invoice-without-amount", 2)
    refuses(written("signet"), "invalid-invoice", 2)
    refuses(written(NETWORK), "no-route", 7)
    refuses(net.bill(1000 * SATS), "channel-capacity", 4)
    refuses(net.bill(900_000), "routing-fee-too-high", 4, "--max-fee", "1sat")
    refuses(cancelled, "invoice-rejected", 7)
    # Only an attempt shows that the hub has no channel to this payee.
    refuses(written(NETWORK, Hint(bytes.fromhex(net.hub.key), 301 << 40, 1, 1, 40)), "no-route", 7)
    bill = net.bill(7_000)
    net.hub("DELETE", f"/v1/peers/{net.world.listing()['node_id']}")
    net.world.reaches(net.channel, is_connected=False)
    refuses(bill, "channel-peer-failed", 7)
    net.world.budgets_reach(booked + booked_sats(5_000, fee_of(5_000)))
    net.world.returns_to(net.hub, net.channel)
    net.world.pay(bill).need()
    net.moved(before, shop_msat=12_000, fee_msat=fee_of(5_000) + fee_of(7_000))


def written(network, *hints):
    """Return an invoice of a node that has no channel."""
    terms = InvoiceTerms(
        900_000, os.urandom(32), bytes(32), int(time.time()), 3_600, "", tuple((h,) for h in hints), 80
    )
    return write_invoice(NodeKey(SecretScalar.from_bytes_reduced(os.urandom(32))), network, terms)


def test_a_fee_that_has_risen_is_learnt_from_the_failure(net):
    # This comes last, since the host would keep the higher fee until lnd's next gossip.
    before, bill = net.accounts(), net.bill(700_003)
    set_terms(net.hub, BASE_MSAT + 500)
    net.world.pay(bill).need()
    net.moved(before, shop_msat=700_003, fee_msat=fee_of(700_003) + 500)
