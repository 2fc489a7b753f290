# tier: all
"""The seller's guide leads from empty machines to a sale. Only addresses, paths and the network are replaced.

Every command of the page counts, and every line or key that is typed into one. The peer's owner and the buyer do not.
"""

import re
import shlex
from contextlib import ExitStack

import pytest
from e2e.joined import COMMON, OWN, QUICK, Devices, root_of, type_codes
from e2e.terminals import WHERE_TO_NOTIFY, Person
from e2e.test_newcomers import compare, fingerprint_on
from losses.page import section
from worlds.btcd import FAUCET
from worlds.caddy import CADDYFILE, running_caddy
from worlds.http_api import ApiClient
from worlds.lnd import confirm, until
from worlds.ports import free_port
from worlds.publisher import ARTICLE, write_pages

from assent._client.settings.service_config import service_file
from assent.node import Node
from cluster.process.settings.config import read_config
from cluster.protocol.wallets.backup import read_backup

pytestmark = [pytest.mark.lnd]

NODES = ("home", "office", "cloud", "cellar")
WORDS = r"Words (\d+) and (\d+) of the fingerprint[^\n]*: "
SITE = "https://news.example"


class Seller:
    """Types the page's commands in their order, and keeps every terminal."""

    def __init__(self, root, stack, btcd):
        self.devices, self.terminals, self._stack = Devices(root, (*NODES, "web")), [], stack
        stack.callback(self.devices.close)
        text = "".join(section("sell-a-page", f"{step}.") for step in (1, 2, 3, 4))
        self.lines = re.findall(r"^    \$ (.*)", text, re.MULTILINE)
        self.left = list(self.lines)
        self.values = {"signet": "regtest", "URL": btcd.where, "/media/usb": str(root)}

    def next_words(self):
        line = self.left.pop(0)
        for placeholder, value in self.values.items():
            line = line.replace(placeholder, value)
        program, *words = shlex.split(line)
        assert program == "assent"
        return words

    def types(self, name, *words):
        at = self.devices.begin(name, *words)
        self._stack.callback(at.kill)
        self.terminals.append(at)
        return at

    def next(self, name, *more):
        return self.types(name, *self.next_words(), *more)

    def finishes(self, name, *more, unlocks=False):
        at = self.next(name, *more)
        if unlocks:
            unlock(at, name)
        assert at.end() == 0, at.screen
        return at

    def pairs(self):
        """Run step 1 up to the approval, and return the four terminals."""
        people, terminals = self.devices.people, {}
        terminals["home"] = home = self.next("home", "--listen", f"127.0.0.1:{self.devices.port}", *QUICK)
        people["home"].sets_up(home)
        self.values["INVITATION"] = home.see(r"assent join (\S+)")[1]
        for name in NODES[1:]:
            terminals[name] = self.next(name, *QUICK)
            people[name].sets_up(terminals[name])
        for at in terminals.values():
            at.see(r"You also approve wallet channels, 3 of the same 4(?s:.*)it trusts home-client to deal")
            at.see("the receiver web of that wallet")
        assert len({at.see(COMMON)[1] for at in terminals.values()}) == 1
        codes = {name: at.see(OWN)[1] for name, at in terminals.items()}
        for at in terminals.values():
            type_codes(at, codes)
        return terminals

    def adds_web(self, home):
        """Join the web server, and return its fingerprint."""
        self.values["INVITATION"] = home.see(r"web server(?s:.*?)assent join (\S+)\n")[1]
        web = self.next("web", *QUICK)
        self.devices.people["web"].sets_up(web)
        compare(home, web)
        return fingerprint_on(web)


def unlock(at, name):
    at.answer("Passphrase[^\n]*: ", f"the passphrase of {name}")


def first_address(terminals):
    [address] = {at.see(r"\n(bcrt1\w+)\n")[1] for at in terminals.values()}
    for at in terminals.values():
        at.see(WHERE_TO_NOTIFY)
    return address


def members_of(seller, name):
    return {member.name: member for member in Node(root_of(seller.devices, name)).members().members}


@pytest.fixture
def seller(tmp_path, btcd, monkeypatch):
    monkeypatch.setattr(Person, "is_warm", True)
    with ExitStack() as stack:
        yield Seller(tmp_path, stack, btcd)


def test_eleven_commands_and_forty_prompts_lead_from_nothing_to_a_sale(seller, btcd, shop, tmp_path):
    shop.fund(2_000_000)
    terminals = seller.pairs()
    address = first_address(terminals)
    words = seller.adds_web(terminals["home"])
    asked = {name: terminals[name].see(WORDS) for name in NODES[1:]}
    for name, numbers in asked.items():
        terminals[name].type(f"{words[numbers[1]]} {words[numbers[2]]}")
    for name, at in terminals.items():
        assert at.end() == 0, at.screen
        datadir = root_of(seller.devices, name)
        assert read_config(datadir).chain and read_config(datadir).member_listen
        assert read_backup(datadir.backup_file("channels").read_bytes())[1].may_receive
        assert "name: savings" in seller.devices.run(name, "policy", "show", "--wallet", "channels").stdout
        assert "warning: " not in at.screen, at.screen

    confirm(btcd, btcd.give(address, 200_000), 6)
    open_channel(seller, btcd, shop)
    assert "the file is verified" in seller.finishes("home").screen

    port, public_port = free_port(), free_port()
    seller.values[SITE] = f"http://127.0.0.1:{port}"
    seller.finishes("web")
    settings = service_file(root_of(seller.devices, "web"))
    settings.write_text(settings.read_text().replace("{url:", f"{{listen: {public_port}, url:"))
    seller.finishes("web", unlocks=True)
    install, restart = seller.left
    assert restart == "sudo systemctl restart caddy"
    assert CADDYFILE.read_text() in seller.devices.run("web", *install.partition("|")[0].split()[1:]).stdout
    with running_caddy(tmp_path, port, public_port, write_pages(tmp_path / "www")):
        buy(ApiClient(port), shop)

    prompts = sum(at.answers for at in seller.terminals)
    assert (len(seller.lines), prompts) == (11, 40)
    check_powerless(seller, address)


def open_channel(seller, btcd, shop):
    shop.catch_up()
    seller.values["NODE@HOST:PORT"] = f"{shop.key}@127.0.0.1:{shop.port}"
    at = seller.next("home", "--bits", "9")
    unlock(at, "home")
    at.answer(r"Go ahead\? Type yes: ", "yes")
    [move] = until("the reserve is sent", lambda: at._read(0.1) and btcd("getrawmempool"))
    confirm(btcd, move)
    line = at.see(r"(lncli openchannel [^\n]*)\n")[1]
    shop.catch_up()
    confirm(btcd, txid := shop.typed(line)["funding_txid"], 6)
    assert at.end() == 0, at.screen
    until("lnd can use the channel", lambda: shop.channel(txid))
    assert f"127.0.0.1:{shop.port}" in at.screen.partition("lncli openchannel")[2]


def buy(site, shop):
    offer = site.request("GET", "/paid/")
    assert offer.status == 402, offer
    token, invoice = re.search(r'="([^"]+)", invoice="([^"]+)"', offer.headers["WWW-Authenticate"]).groups()
    preimage = shop.pay(invoice)
    assert (
        site.request("GET", "/paid/", Authorization=f"L402 {token}:{preimage.hex()}").body == ARTICLE.encode()
    )
    shop.pay(site.request("GET", "/.well-known/lnurlp/tips?amount=5000000")["pr"])


def check_powerless(seller, savings_address):
    assert members_of(seller, "office")["web"].receives_for == "channels"
    assert seller.devices.run("web", "pay", FAUCET, "1000sat", "--yes").returncode == 3
    savings = read_backup(root_of(seller.devices, "home").backup_file("savings").read_bytes())[1]
    files = [file for file in root_of(seller.devices, "web").root.rglob("*") if file.is_file()]
    for secret in (savings.wallet_id, savings_address.encode()):
        assert not [file for file in files if secret in file.read_bytes()]


def test_the_same_commands_resume_and_wrong_words_approve_nothing(seller):
    commands = {name: seller.left[place] for place, name in enumerate(NODES)}
    terminals = seller.pairs()

    def repeat(name, *more):
        terminals[name].kill()
        seller.left.insert(0, commands[name])
        terminals[name] = seller.next(name, *more)
        unlock(terminals[name], name)

    terminals["office"].see("generating the channel wallet's key")
    repeat("office")
    first_address(terminals)
    terminals["home"].see("assent join")
    repeat("home")
    terminals["home"].see(WHERE_TO_NOTIFY)
    words = seller.adds_web(terminals["home"])
    assert terminals["home"].end() == 0

    for name in NODES[1:]:
        terminals[name].answer(WORDS, "zzz zzz")
        terminals[name].see("Those words do not fit")
    terminals["cellar"].answer(WORDS, "no")
    assert terminals["cellar"].end() == 0 and "you refused web" in terminals["cellar"].screen
    assert "web" not in members_of(seller, "home")
    for name in ("office", "cloud"):
        numbers = terminals[name].see(WORDS)
        terminals[name].type(f"{words[numbers[1]]} {words[numbers[2]]}")
        assert terminals[name].end() == 0, terminals[name].screen
    until("the web server is a member", lambda: "web" in members_of(seller, "home"))
    assert not any(root_of(seller.devices, name).joining_file.exists() for name in NODES)
    assert [wallet.name for wallet in Node(root_of(seller.devices, "home")).wallets()] == [
        "savings",
        "channels",
    ]
