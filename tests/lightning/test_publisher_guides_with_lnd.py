"""The guides' commands lead from an open channel to a paid page, and to connected apps. Only addresses are replaced."""

import re
import shlex
from contextlib import ExitStack
from hashlib import sha256

import pytest
import yaml
from e2e import warm
from e2e.terminals import PROGRAM
from e2e.test_newcomers import Office, compare, fingerprint_on, invitation_on
from losses.page import policy, section, steps
from worlds.caddy import CADDYFILE
from worlds.channel_cluster import channel_cluster
from worlds.lightning_apps import missing, running_app, running_reader
from worlds.publisher import ARTICLE, hash_of, publisher
from worlds.waiting import polls

from assent.demo.local_cluster import CLIENT

pytestmark = [pytest.mark.slow, pytest.mark.lnd, pytest.mark.skipif(bool(missing()), reason=missing())]

SELL, CONNECT, SITE = "sell-a-page", "connect-an-app", "https://news.example"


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
    with channel_cluster(tmp_path_factory.mktemp("cluster"), btcd) as made:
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


def add_web_client(owner, backend, file):
    add, join, approve, take, chain, set_policy = steps(SELL, "2.", 6)
    assert join.startswith("join INVITATION") and approve.startswith("member approve")
    inviter = owner.starts("home", add)
    compare(inviter, newcomer := owner.joins("web", invitation_on(inviter)))
    owner.unlocks("home", inviter)
    fingerprint = fingerprint_on(newcomer)
    assert inviter.end() == 0, inviter.screen
    owner.approves("office", fingerprint)
    owner.until(lambda: all(owner.shown(name).epoch == 2 for name in owner.cluster.nodes))
    owner.runs("web", take)
    owner.runs("web", chain.replace("URL", backend))
    added = yaml.safe_load(policy(SELL, "2.").replace("laptop", CLIENT))
    for name in owner.cluster.nodes:
        [rules] = (yaml.safe_load(each.text) for each in owner.cluster.node(name).policies() if each.wallet)
        file.write_text(yaml.safe_dump(rules | added | {"channels": rules["channels"] | added["channels"]}))
        owner.runs(name, set_policy.replace(file.name, str(file)))


def test_a_web_server_that_cannot_spend_sells_a_page_and_has_an_address(owner, world, shop, tmp_path):
    owner.runs(CLIENT, *steps(SELL, "1.", 1))
    add_web_client(owner, world.btcd.where, tmp_path / "channels.yaml")
    configure, start = steps(SELL, "3.", 2)
    with publisher(tmp_path, world, "web") as site:
        assert str(site.settings) in owner.runs("web", configure.replace(SITE, site.url))
        site.configure(**yaml.safe_load(policy(SELL, "3."))["public"])
        owner.runs("web", start)
        [install] = steps(SELL, "4.", 1)
        assert CADDYFILE.read_text() in warm.run([*PROGRAM, *install.partition("|")[0].split()]).stdout
        [path] = re.findall(rf"\$ curl -i {SITE}(\S+)", section(SELL, "4."))
        assert site.get(path).status == 402
        with running_reader(tmp_path, site.port, shop) as reader:
            status, text, header = reader("get", site.url + path)
        assert (status, text) == (200, ARTICLE)
        site.check_booked(sha256(bytes.fromhex(header[-64:])).hexdigest(), 500_000, "l402:/paid")
        shop.pay(tip := site.get("/.well-known/lnurlp/tips?amount=2000000")["pr"])
        site.check_booked(hash_of(tip), 2_000_000, "address:tips")
        assert all(row["kind"] != "unexplained" for row in site.rows())
    theft = world.cluster.run("web", "pay", shop.invoice(1_000), "--yes", passphrase=True)
    assert theft.code == 4 and "policy-deny" in str(theft.facts), theft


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
