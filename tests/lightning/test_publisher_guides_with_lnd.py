"""The guides' commands lead from an open channel to a paid page, and to connected apps. Only addresses are replaced."""

import os
import re
import shlex
import shutil
from contextlib import ExitStack
from hashlib import sha256

import pytest
import yaml
from e2e import warm
from e2e.terminals import PROGRAM
from e2e.test_newcomers import Office, compare, fingerprint_on, invitation_on
from losses.page import policy, section, steps
from worlds.btcd import FAUCET
from worlds.caddy import CADDYFILE
from worlds.channel_accounts import CHANNELS, rows_of
from worlds.channel_cluster import channel_cluster
from worlds.lightning_apps import missing, running_app, running_reader
from worlds.publisher import ARTICLE, hash_of, publisher
from worlds.waiting import polls

from assent._client.channels.host_link import host_link
from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.settings.service_config import service_file
from assent.demo.local_cluster import CLIENT, COORDINATOR
from assent.events import ignore
from cluster.features.channels.protocol.accepting import AcceptChannels
from cluster.features.channels.protocol.clients.host_requests import SetAddress
from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.process.party import opened, unseal_seed

pytestmark = [pytest.mark.ordered, pytest.mark.lnd, pytest.mark.skipif(bool(missing()), reason=missing())]

SELL, CONNECT, SITE = "sell-a-page", "take-payments-in-a-shop", "https://news.example"
APPROVERS = "office", "cloud"
"""With the inviter, these are three of the four nodes."""


class Owner(Office):
    def starts(self, name, line):
        assert SITE not in line and ":8734" not in line
        return self.types(name, *shlex.split(line, comments=True))

    def runs(self, name, line):
        """Type a command that must succeed, answer its prompts, and return the screen."""
        at = self.starts(name, line)
        for _ in polls(lambda: at.screen, pause_s=0):
            if not at._read(1):
                break
            if prompt := re.search(r"(Passphrase|Type yes|\[y/N\])[^\n]*: $", at.screen[at.seen :]):
                at.seen = len(at.screen)
                at.type(f"the passphrase of {name}" if prompt[1] == "Passphrase" else "yes")
        print(f"{name}$ assent {line}\n{at.screen}")
        assert at.end() == 0
        return at.screen

    def link(self, line):
        return re.search(r"nostr\+walletconnect://\S+", self.runs(CLIENT, line))[0]


@pytest.fixture(scope="module")
def world(btcd, shop, tmp_path_factory):
    with channel_cluster(tmp_path_factory.mktemp("cluster"), btcd, threshold=3, members=4) as made:
        made.cluster.make_wallet("vault", 3)
        shop.fund(2_000_000)
        made.deal(1)
        made.accept_from(shop, 1_000_000, 500_000)
        yield made


@pytest.fixture
def owner(world):
    with ExitStack() as stack:
        for name in (CLIENT, "web"):
            stack.callback(world.cluster.run, name, "stop")
        yield Owner(world.cluster, stack)


def add_receiver(owner):
    add, join, approve = steps(SELL, "With a running cluster", 3)
    assert join.startswith("join INVITATION") and approve.startswith("member approve")
    inviter = owner.starts("home", add)
    compare(inviter, newcomer := owner.joins("web", invitation_on(inviter)))
    owner.unlocks("home", inviter)
    fingerprint = fingerprint_on(newcomer)
    assert inviter.end() == 0, inviter.screen
    assert "add receiver web, which can only receive in wallet channels" in inviter.screen
    for name in APPROVERS:
        owner.approves(name, fingerprint)
    owner.until(lambda: all(owner.shown(name).epoch == 2 for name in owner.cluster.nodes))


def test_a_web_server_that_cannot_spend_sells_a_page_and_has_an_address(owner, world, shop, tmp_path):
    policies = [owner.cluster.node(name).policies() for name in owner.cluster.nodes]
    add_receiver(owner)
    configure, start = steps(SELL, "3.", 2)
    told = owner.runs("web", configure.replace(SITE, "http://127.0.0.1:1"))
    with publisher(tmp_path, world, "web") as site:
        assert str(site.settings) in told
        site.configure(**yaml.safe_load(policy(SELL, "Keep it running"))["public"])
        owner.runs("web", start)
        [install] = steps(SELL, "4.", 1)
        assert CADDYFILE.read_text() in warm.run([*PROGRAM, *install.partition("|")[0].split()]).stdout
        [path] = re.findall(rf"open `{SITE}(\S+)`", section(SELL, "4."))
        assert site.get(path).status == 402
        with running_reader(tmp_path, site.port, shop) as reader:
            status, text, header = reader("get", site.url + path)
        assert (status, text) == (200, ARTICLE)
        shop.pay(tip := site.get("/.well-known/lnurlp/tips?amount=2000000")["pr"])
        sold = {
            sha256(bytes.fromhex(header[-64:])).hexdigest(): (500_000, "l402:/paid"),
            hash_of(tip): (2_000_000, "address:tips"),
        }
        world.until("both have their events", lambda: len(site.receipts()) == 2)
        for listed in (site.receipts(), site.run("invoice", "list")["invoices"]):
            assert {it["payment_hash"]: (it["amount_msat"], it["note"]) for it in listed} == sold
        assert world.cluster.run("web", "doctor").need()["found"] == []
        assert "receiver web on regtest" in owner.runs("web", "status")
        check_owners_books(world, sold)
        check_absent_host(world, site)
    world.returns_to(shop, world.listing()["channels"][0])
    assert [owner.cluster.node(name).policies() for name in owner.cluster.nodes] == policies


def check_owners_books(world, sold):
    file = world.cluster.root / "owner.csv"
    world.listing()
    world.cluster.run(CLIENT, "export", "--out", str(file), *CHANNELS, passphrase=True).need()
    rows = rows_of(file.read_text())
    assert {it["id"]: (int(it["channel_msat"]), it["note"]) for it in rows if it["id"] in sold} == sold
    assert all(row["kind"] != "unexplained" for row in rows)
    assert "add --wallet channels" in world.cluster.run(CLIENT, "history").talk


def check_absent_host(world, site):
    world.cluster.stop(COORDINATOR)
    assert site.get("/paid/").status == 503
    world.until("the doctor knows", lambda: world.cluster.run("web", "doctor").code)
    assert "the host does not answer" in str(world.cluster.run("web", "doctor").facts)
    assert world.cluster.run("web", "health").code
    world.cluster.start(COORDINATOR)


def test_its_files_and_passphrase_pay_nobody_change_nothing_and_fetch_no_savings(world, shop):
    """Its thief first uses the commands, and then a program that takes the receiver for a client."""
    before, bill = world.listing(), shop.invoice(1_000)
    [channel] = before["channels"]
    commands = (
        ("pay", bill, "--yes"),
        ("pay", FAUCET, "0.001BTC", "--yes"),
        ("invoice", "create", "1000sat"),
        ("channel", "list"),
        ("channel", "accept", "--off"),
        ("channel", "address", channel["id"], "127.0.0.1:1"),
        ("channel", "close", channel["id"], "--force", "--yes"),
    )
    for words in commands:
        done = world.cluster.run("web", *words, passphrase=True)
        assert (done.code, done.facts["error"]["code"]) == (3, "wrong-role"), done
    for words in (("balance",), ("receive",), ("history",), ("ui", "--no-open")):
        assert world.cluster.run("web", *words).facts["error"]["code"] == "wrong-role", words
    taken = world.cluster.run("web", "wallet", "take", "vault", passphrase=True)
    assert taken.facts["error"]["code"] == "unknown-wallet"
    datadir = DataDir(world.cluster.datadir("web"), "regtest")
    with opened(datadir) as party:
        keys = party.keys(unseal_seed(datadir, b"the passphrase of web"))
        client = ClientSession(ignore, party, keys, wallets_of_client(party))
        [wallet] = client.book.by_id.values()
        with host_link(client, wallet) as link:
            channel_id = bytes.fromhex(channel["id"])
            assert link.ask(Request(AcceptChannels("", "")), os.urandom(32)).refused
            assert link.ask(Request(CloseChannel(channel_id, True)), os.urandom(32)).refused
            assert link.ask_about_host(SetAddress(channel_id, "127.0.0.1:1")).refused
            search, step = link.connection.client.look_for_wallets(now(), os.urandom(32))
            link.connection.send(step)
            assert link.connection.wait(lambda: search.answered, 30) and search.listed == {wallet.wallet_id}
    assert world.cluster.run(CLIENT, "descriptor", "--wallet", "vault").code == 0
    after = world.listing()
    assert not shop.is_settled(bill) and after["listens"] == before["listens"]
    assert [(it["phase"], it["address"]) for it in after["channels"]] == [("open", channel["address"])]


def test_it_is_recovered_from_its_seed_phrase_with_its_receipts(world, tmp_path):
    cluster, words, backup = world.cluster, tmp_path / "words", tmp_path / "channels.json"
    words.touch(0o600)
    seed = unseal_seed(DataDir(cluster.datadir("web"), "regtest"), b"the passphrase of web")
    words.write_text(" ".join(seed.words()))
    cluster.run("home", "backup", "show", "--out", str(backup), *CHANNELS).need()
    shutil.rmtree(cluster.datadir("web"))
    given = "--backup", str(backup), "--words-file", str(words), "--yes", "--kdf-memory", "19"
    restored = cluster.run("web", "recover", "--role", "receiver", *given, passphrase=True)
    assert restored.code == 0 and "Restored receiver web." in restored.talk, restored
    settings = service_file(DataDir(cluster.datadir("web"), "regtest"))
    settings.touch(0o600)
    settings.write_text(policy(SELL, "Keep it running").replace(SITE, "http://127.0.0.1:1"))
    assert len(cluster.run("web", "invoice", "list", passphrase=True).need()["invoices"]) == 2
    assert cluster.run("web", "status", passphrase=True).need()["held"] == []


def test_lnbits_and_a_phone_are_connected_and_the_phone_is_revoked(owner, world, shop, tmp_path):
    with publisher(tmp_path, world) as site:
        site.configure()  # for a free port
        configure, create, listing = steps(CONNECT, "Connect LNbits", 3)
        owner.runs(CLIENT, configure.replace(":8734", f":{site.public_port}"))
        site.start_service()
        with running_app(tmp_path, "lnbits", [site.public_port], owner.link(create)) as lnbits:
            assert lnbits("pay", bill := shop.invoice(3_000)) != ["failed"]
            world.until("LNbits has paid", lambda: lnbits("lookup", hash_of(bill))[0] == "settled")
        assert "47,000" in owner.runs(CLIENT, listing)

        configure, create, revoke = steps(CONNECT, "Connect a phone", 3)
        owner.runs(CLIENT, configure.replace(SITE, site.url))
        world.cluster.stop(CLIENT)
        site.start_service()
        with running_app(tmp_path, "alby", [site.port], owner.link(create)) as phone:
            assert phone("pay", shop.invoice(3_000))[0] == "settled"
            owner.runs(CLIENT, revoke)
            with pytest.raises(OSError, match="ailed to"):
                phone("pay", bill := shop.invoice(3_000))
        assert not shop.is_settled(bill)
