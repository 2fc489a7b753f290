"""Run the Lightning demo once, and verify its claims from the invoices and the chain."""

import hashlib
import re

import pytest
from e2e.warm import Warm, WarmCluster
from ui.test_acts import Page
from worlds.http_api import ApiClient, new_token
from worlds.lnd import until
from worlds.ports import free_port

import assent
from assent._client.settings.service_config import service_file
from assent.demo.chain_server import ChainServer
from assent.demo.lightning import CHANNEL_SATS, MEMBERS, PAID_SATS, STOLEN_SATS, LightningDemo
from assent.demo.local_cluster import CLIENT, COORDINATOR
from assent.demo.regtest import RegtestChain
from chain.source import ChainTx
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from taproot.lightning.invoices import read_invoice

PASSPHRASE = f"the passphrase of {CLIENT}"


@pytest.fixture(scope="module")
def ran(tmp_path_factory):
    root, lines = tmp_path_factory.mktemp("lightning") / "demo", []
    return root, lines, LightningDemo(root, lines.append, Warm).run()


def test_two_clusters_pay_through_a_mined_channel_and_refuse_a_theft(ran):
    root, lines, facts = ran
    paid, stolen = read_invoice(facts["paid"]["invoice"]), read_invoice(facts["refused"]["invoice"])
    assert hashlib.sha256(bytes.fromhex(facts["paid"]["preimage"])).digest() == paid.payment_hash
    assert (paid.amount_sats, stolen.amount_sats) == (PAID_SATS, STOLEN_SATS)
    assert paid.payee.hex() == facts["channel"]["peer"]
    assert (facts["refused"]["exit_code"], facts["refused"]["left_sats"]) == (4, CHANNEL_SATS - PAID_SATS)
    with RegtestChain(root / "chain") as chain:
        [funding] = [
            ChainTx.read(raw) for at in range(100, chain.height) for raw in chain.transactions(at)[1:]
        ]
    assert funding.txid[::-1].hex() == facts["channel"]["funding_txid"]
    assert CHANNEL_SATS in [sats for _, sats in funding.pays]
    assert re.findall(r"^\[(\d)/6\] ", "\n".join(lines), re.MULTILINE) == list("123456")
    assert not re.search(r"^\[\d/6\] .*\n\[", "\n".join(lines), re.MULTILINE), "a step says nothing"


@pytest.fixture
def restarted(ran):
    """The demo's clusters on its chain again. The customer also runs its wallet service, with the HTTP API."""
    root, port = ran[0], free_port()
    customer, shop = (WarmCluster(root / name, dict.fromkeys(MEMBERS, "")) for name in ("customer", "shop"))
    client = DataDir(customer.datadir(CLIENT), "regtest")
    chain_port = int(re.search(r"127.0.0.1:(\d+)", client.config_file.read_text())[1])
    service_file(client).touch(0o600)
    service_file(client).write_text(f"http: {{listen: {port}}}\n")
    token = new_token(client, unseal_seed(client, PASSPHRASE.encode()).keys("regtest"))
    with RegtestChain(root / "chain") as chain, ChainServer(chain, chain_port), customer, shop:
        for cluster in (shop, customer):
            cluster.start(COORDINATOR, *MEMBERS)
        for name in MEMBERS:
            customer.run(name, "clock", "confirm", "--yes", passphrase=True).need()
        service = customer.running[CLIENT] = customer.begin(CLIENT, "service", "run")
        assert service.stdout.readline()
        yield customer, shop, ApiClient(port, token, "channels")


def test_programs_and_the_dashboard_pay_and_are_paid_between_the_demos_clusters(restarted):
    customer, shop, api = restarted
    till, own = (assent.Wallet.open(one.datadir(CLIENT), passphrase=PASSPHRASE) for one in (shop, customer))
    until(
        "both are connected", lambda: all(one.channels()[0].channels[0].is_connected for one in (till, own))
    )

    page = Page(DataDir(customer.datadir(CLIENT), "regtest"))
    quote = page("quote-invoice", wallet="channels", to=till.create_invoice(7_000, key="tea").invoice)
    paid = page("pay", spend=quote["spend"], secret=page("prove", passphrase=PASSPHRASE)["secret"])
    until("it is paid", lambda: page("channel-payment", wallet="channels", **paid)["fee_msat"] == 0)

    large = till.create_invoice(500_000_001, key="large", note="a bicycle")
    payment_id = api.post("invoice-payments", {"key": "large", "invoice": large.invoice})["payment"]["id"]
    for name in MEMBERS:
        [asked] = until(f"{name} asks", customer.node(name).pending)
        assert (asked.channel_payment.words, asked.txid, asked.approvals.nodes_needed) == (
            "a bicycle",
            None,
            3,
        )
        customer.approve(name, asked.id)
    until("it is final", lambda: api.payment(payment_id)["final"])
    assert (
        api.payment(payment_id)["invoice"]["preimage"]
        == till.invoice("large", wait_s=60).preimage
        is not None
    )
    assert [one.state for one in customer.node("home").find(asked.id)] == ["booked"]

    refund = api.post("invoices", {"key": "refund", "amount_msat": 1_234})["invoice"]
    receipt = till.pay_invoice(refund["invoice"], key="refund", wait_s=60)
    events = until(
        "it is an event", lambda: [e for e in api.get("events")["events"] if e["type"] == "invoice.paid"]
    )
    assert (receipt.via, events[0]["invoice"]["preimage"]) == ("channel", receipt.preimage)

    history = page("history", wallet="channels")
    assert {-7, 1, -PAID_SATS} <= {entry["channel_sats"] for entry in history["entries"]}
    assert (history["channel_received_sats"], history["channel_sent_sats"]) == (1, 7 + PAID_SATS + 500_001)
    [wallet] = page("lightning", wallet="channels", fresh=True)["wallets"]
    assert 0 < wallet["receivable_msat"] < 510_000_000 < wallet["sendable_msat"]
