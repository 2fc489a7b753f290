"""A 2-of-3 of real processes, with the ready policies, pays the offers of LDK: us - hub (lnd) - shop (lnd) - LDK."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from hashlib import sha256

import pytest
import yaml
from worlds.channel_cluster import WALLET, channel_cluster
from worlds.http_api import ApiClient
from worlds.ldk_network import ldk_network, missing
from worlds.ports import free_port

import assent
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.admin.control.pending import RequestShown

pytestmark = [pytest.mark.ordered, pytest.mark.lnd, pytest.mark.skipif(bool(missing()), reason=missing())]

FEE_SATS = 2
"""What the hub and the shop together charge for less than 1,000 sat."""


class Payer:
    """The cluster, and the nodes that it pays through."""

    def __init__(self, world, net):
        self.world, self.cluster, self.net, self.pay = world, world.cluster, net, world.pay
        self.channel = net.join(world)

    @contextmanager
    def paying(self, ldk, *amounts_msat):
        """Check that the block pays LDK exactly this, and that lnd, the channel and all budgets agree on the cost.

        The block adds the result of each payment to the list that this yields.
        """
        world, before, others_msat = self.world, ldk.received(), self.net.others_msat()
        booked_sats, paid = world.budgets_sats()[0], []
        yield paid
        hashes = [sha256(bytes.fromhex(each["preimage"])).hexdigest() for each in paid]
        world.until("LDK has claimed", lambda: ldk.received().keys() >= set(hashes))
        assert ldk.received() == before | dict(zip(hashes, amounts_msat, strict=True))
        costs_msat = [msat + each["fee_msat"] for msat, each in zip(amounts_msat, paid, strict=True)]
        world.until("lnd has the fees", lambda: self.net.others_msat() >= others_msat + sum(costs_msat))
        assert self.net.others_msat() == others_msat + sum(costs_msat)
        theirs = self.net.hub.channel(self.channel["funding_txid"])
        world.reaches(self.channel, phase="open", ours_sats=int(theirs["remote_balance"]))
        world.budgets_reach(booked_sats + sum(-(-msat // 1000) for msat in costs_msat))

    def refuses(self, code, *words):
        done = self.pay(*words)
        assert (done.code > 0, done.facts["error"]["code"]) == (True, code), done
        assert done.facts["error"]["text"].isprintable()

    def grant(self, name, offer, sats):
        words = ("grant", "make", "--to", offer, "--sum", f"{sats}sat", "--for", "2d")
        self.cluster.run(name, *words, passphrase=True).need()

    def questions(self, name):
        return [each for each in self.cluster.node(name).pending() if isinstance(each, RequestShown)]

    def question(self, name):
        [asked] = self.world.until(f"{name} asks its owner", lambda: self.questions(name))
        return asked

    def restart_host(self):
        self.cluster.stop(COORDINATOR)
        self.cluster.start(COORDINATOR)
        self.world.returns_to(self.net.hub, self.channel)

    @contextmanager
    def serving(self, token_name):
        """Run the wallet service, and yield a function that pays over HTTP and waits for the end."""
        port, run = free_port(), self.cluster.run
        run(CLIENT, "service", "configure", "--http", f"127.0.0.1:{port}").need()
        token = run(CLIENT, "token", "create", token_name, "--scope", "read,pay", passphrase=True).need()
        api = ApiClient(port, token["token"], WALLET)

        def pay(offer, key, **more):
            queued = api.post("invoice-payments", {"key": key, "invoice": offer, **more})
            assert queued.status in (200, 201), queued
            end = self.world.until(
                "it is final", lambda: (p := api.payment(queued["payment"]["id"]))["final"] and p, 0.5
            )
            assert end["status"] == "confirmed", end
            return end["invoice"] | end["channel"]

        service = self.cluster.running[CLIENT] = self.cluster.begin(CLIENT, "service", "run")
        try:
            assert service.stdout.readline()
            yield pay
        finally:
            self.cluster.stop(CLIENT)


@pytest.fixture(scope="module")
def net(btcd, tmp_path_factory):
    with ldk_network(tmp_path_factory.mktemp("network"), btcd) as network:
        yield network


@pytest.fixture(scope="module")
def ldk(net):
    return net.add_ldk(is_announced=False)


@pytest.fixture(scope="module")
def us(btcd, net, ldk, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("cluster"), btcd) as world:
        world.run("deal", "--bits", "10").need()
        yield Payer(world, net)


def test_an_offer_is_paid_once_unless_the_user_says_again(us, ldk):
    offer = ldk.offer(5_000_001)
    with us.paying(ldk, 5_000_001, 5_000_001) as paid:
        paid.append(us.pay(offer).need())
        us.refuses("already-paid", offer)
        us.refuses("already-paid", f"bitcoin:?lno={offer.upper()}")
        paid.append(us.pay(offer, "--again").need())


def test_the_payer_chooses_the_amount_only_if_the_offer_has_none(us, ldk):
    with us.paying(ldk, 1_234_000) as paid:
        assert us.pay(ldk.offer()).code == us.pay(ldk.offer(5_000), "6sat").code == 2
        paid.append(us.pay(ldk.offer(), "1234sat").need())


def test_an_offer_with_a_quantity_and_an_expiry_is_paid_until_then(us, ldk):
    with us.paying(ldk, 7_000) as paid:
        expired = ldk.offer(7_000, expiry_s=0)
        paid.append(us.pay(ldk.offer(7_000, quantity=3, expiry_s=3_600)).need())
        us.refuses("unusable-offer", expired)


def test_an_invoice_that_needs_a_larger_onion_message_is_paid(us, ldk):
    with us.paying(ldk, 8_000) as paid:
        paid.append(us.pay(ldk.offer(8_000, "é" * 600)).need())


def test_links_are_paid_once(us, ldk):
    links = f"bitcoin:?amount=0.00000021&lno={ldk.offer()}", ldk("link", sats=2_000, note="a film")
    with us.paying(ldk, 21_000, 2_000_000) as paid:
        for link in links:
            paid.append(us.pay(link).need())
            assert us.pay(link).facts["error"]["code"].endswith("already-paid")
    assert not ldk.btcd("getrawmempool")


def test_python_pays_once_for_each_key(us, ldk):
    offer, secret = ldk.offer(), f"the passphrase of {CLIENT}"
    wallet = assent.Wallet.open(us.cluster.datadir(CLIENT), name=WALLET, passphrase=secret)
    with us.paying(ldk, 9_001, 9_001) as paid, wallet:
        first, *others = (wallet.pay_invoice(offer, key=key, amount_msat=9_001, wait_s=100) for key in "aab")
        assert first.preimage == others[0].preimage
        paid.extend({"preimage": each.preimage, "fee_msat": 1000 * FEE_SATS} for each in others)


def test_http_pays_once_for_each_key_also_across_a_restart_of_the_host(us, ldk):
    offer = ldk.offer()
    with us.paying(ldk, 9_002, 9_002) as paid, us.serving("till") as pay, ThreadPoolExecutor() as pool:
        first, *repeats = pool.map(lambda key: pay(offer, key, amount_msat=9_002), "ccc")
        us.restart_host()
        paid.extend([first, pay(offer, "d", amount_msat=9_002)])
        assert [*repeats, pay(offer, "c", amount_msat=9_002)] == [first] * 3


def test_a_payee_that_is_off_costs_nothing_and_is_paid_when_it_is_back(us, ldk):
    offer = ldk.offer(11_000)
    with us.paying(ldk), ldk.stopped():
        us.refuses("no-invoice", offer, "--key", "off")
    with us.paying(ldk, 11_000) as paid:
        paid.append(us.pay(offer, "--key", "off").need())


def test_one_grant_pays_200_times_without_asking_and_stops_at_its_sum_with_fees(us, ldk):
    offer = ldk.offer(100_000)
    us.grant("home", offer, 200 * (100 + FEE_SATS) + 101)
    with us.paying(ldk, *[100_000] * 200) as paid:
        with us.serving("player") as pay, ThreadPoolExecutor(8) as pool:
            paid.extend(pool.map(lambda minute: pay(offer, f"minute-{minute}"), range(200)))
        assert not any(map(us.questions, us.cluster.nodes))
    # What is left covers the price, but not its fee.
    assert [grant.here.left_sats for grant in us.cluster.node("home").grants()] == [101]
    with us.paying(ldk):
        words = (offer, "--key", "over", "--max-fee", f"{FEE_SATS}sat")
        assert us.pay(*words, wait_s=0).code == 5
        us.cluster.node("home").refuse(us.question("home").id)


def test_another_offer_of_the_issuer_asks_and_is_paid_after_a_late_approval(us, ldk):
    msat = 50_001_000  # the ready policy pays anybody less than this without asking
    granted, other = ldk.offer(msat), ldk.offer(msat)
    for name in us.cluster.nodes:
        us.grant(name, granted, 200_000)
    with us.paying(ldk, msat, msat) as paid:
        count = len(ldk.received())
        assert us.pay(other, "--key", "other", wait_s=0).code == 5
        asked = {name: us.question(name) for name in us.cluster.nodes}
        ldk.btcd.mine(10)
        us.net.catch_up()
        us.restart_host()
        paid.append(us.pay(granted).need())
        assert len(ldk.received()) <= count + 1
        for name, question in asked.items():
            us.cluster.approve(name, question.id)
        paid.append(us.pay(other, "--key", "other").need())


def test_a_payee_that_is_announced_later_is_paid(us, net):
    announced = net.add_ldk(is_announced=True)
    net.catch_up()
    offer = announced.offer(3_000_001)
    us.world.until("gossip has come", lambda: us.pay(offer, "--dry-run").code == 0, 1)
    with us.paying(announced, 3_000_001, 12_000) as paid:
        paid.extend([us.pay(offer).need(), us.pay(announced.offer(), "12sat").need()])


def test_without_the_tier_for_small_invoices_another_offer_asks_for_any_amount(us, ldk, tmp_path):
    [rules] = (yaml.safe_load(each.text) for each in us.cluster.node("home").policies() if each.wallet)
    rules.pop("tests", None)
    rules["tiers"] = [tier for tier in rules["tiers"] if tier["name"] != "small-invoice"]
    (file := tmp_path / "strict.yaml").write_text(yaml.safe_dump(rules))
    us.cluster.run("home", "policy", "set", str(file), "--wallet", WALLET, passphrase=True).need()
    us.grant("home", granted := ldk.offer(1_000), 100)
    us.pay(granted).need()
    assert us.pay(ldk.offer(1_000), wait_s=0).code == 5 and us.question("home")
