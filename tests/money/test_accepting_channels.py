"""`assent channel accept` against a real host and members. The host's sockets are a stub. The tests run in order."""

import errno

import pytest
from worlds.channel_client import Hosted, Purse, lay_down
from worlds.channel_members import HOST
from worlds.nested import fresh

from cluster.errors import PeerError, Refused
from cluster.features.channels.coordinator import host_of
from cluster.features.channels.process.peer_listener import PeerListener
from lightning.bolt3.tx import Output
from lightning.book import MIN_BITS

pytestmark = pytest.mark.ordered


class Listening(Hosted):
    """As under a system service, only port 9735 can be used."""

    bound = fixed = ""
    listener, has_proxy = (None, None), False

    def listen(self, address):
        self.bound = address if address.endswith(":9735") else ""
        if address != self.bound:
            raise OSError(errno.EPERM, "")

    def step(self):
        super().step()
        if self.is_built and (host := host_of(self.coordinator)) is not None:
            if self.listener[0] is not host:
                self.listener, self.bound = (host, PeerListener(self, self.fixed, lambda notice: None)), ""
                host.attach(self.node_key, self.fixed, self.books, self.graph)
            self.listener[1].follow(host)


@pytest.fixture(scope="module")
def made(tmp_path_factory):
    root = tmp_path_factory.mktemp("accepting")
    with pytest.MonkeyPatch.context() as patch:
        return lay_down(root, patch, Listening), root


@pytest.fixture
def purse(made, monkeypatch, capsys):
    monkeypatch.setattr("assent._client.channels.dealing.sizes.DEFAULT_BITS", MIN_BITS)
    return Purse(*made, monkeypatch, capsys)


def test_one_command_listens_deals_a_book_and_prints_the_peers_line(purse):
    cluster = purse.cluster
    assert not cluster.status().books
    printed = purse.printed("channel", "accept", "shop.example")
    terms = "--connect shop.example:9735 --local_amt 1000000 --private --channel_type taproot"
    assert f"lncli openchannel --node_key {cluster.node_id.hex()} {terms}\n" in printed
    cluster.restart(HOST)
    cluster.run(ms=6_000)
    assert cluster.bound == "0.0.0.0:9735" and "@shop.example:9735" in purse.printed("channel", "list")
    assert purse.printed("channel", "accept") == printed and len(cluster.status().books) == 1


def test_an_onion_service_listens_only_on_loopback_and_a_forbidden_port_changes_nothing(purse):
    assert "HiddenServicePort 9735 127.0.0.1:9735" in purse.printed("channel", "accept", "a" * 56 + ".onion")
    purse.printed("channel", "accept", "shop.example:9000", fails=Refused.exit_code)
    assert "service install" in purse.said and purse.cluster.bound == "127.0.0.1:9735"
    done = purse("channel", "accept", "shop.example:9000", "--bind", "0.0.0.0:9735")
    assert (done["address"], done["listens"]) == ("shop.example:9000", "0.0.0.0:9735")


@pytest.mark.parametrize(
    "words",
    ["0.0.0.0", "a;b", "a:0", "a --bind b.example", "--bind 0.0.0.0", "a --off", "--call a", "--amount 5"],
)
def test_bad_input_is_a_usage_error(purse, words):
    purse.printed("channel", "accept", *words.split(), fails=2)


def test_no_line_is_printed_for_an_amount_that_the_members_would_decline(purse):
    purse.printed("channel", "accept", "--amount", "50000sat", fails=Refused.exit_code)
    assert "100_000sat" in purse.said


def test_the_missing_coin_is_exact(purse):
    cluster = purse.cluster
    [small, large] = sorted(cluster.coins(), key=lambda coin: coin.amount_sats)
    script = cluster.blocks.unspent.pop((large.outpoint.txid, large.outpoint.vout)).script
    cluster.mine()
    cluster.run(ms=1_000)
    done = purse("channel", "accept")
    assert done["missing_sats"] == 2 * done["reserve_sats"] - small.amount_sats
    assert f"{done['missing_sats']:_}sat" in purse.printed("channel", "accept")
    cluster.blocks.unspent[fresh(), 0] = Output(done["missing_sats"], script)
    cluster.mine()
    cluster.run(ms=1_000)
    assert purse("channel", "accept")["missing_sats"] == 0


def test_off_declines_offers_but_listens_while_a_channel_needs_that(purse):
    cluster = purse.cluster
    purse("channel", "accept", "shop.example")
    assert "still listens" in purse.printed("channel", "accept", "--off")
    cluster.peer.open(500_000)
    cluster.run(ms=1_000)
    assert "turned off" in purse.printed("channel", "list").partition("declined offers")[2]
    purse("channel", "address", cluster.channel_id.hex(), "127.0.0.1:9735")
    assert purse("channel", "accept", "--off")["listens"] == cluster.bound == ""


@pytest.fixture
def calling(purse):
    """The host knows its peer's address, and accepts no channels."""
    purse("channel", "address", purse.cluster.channel_id.hex(), "127.0.0.1:9735")
    purse("channel", "accept", "--off")


@pytest.mark.usefixtures("calling")
def test_a_peer_that_is_called_must_answer(purse):
    cluster = purse.cluster
    words = "channel", "accept", "--call", f"{cluster.peer.node_id.hex()}@127.0.0.1"
    cluster.is_peer_up = False
    cluster.cut()
    purse.printed(*words, fails=PeerError.exit_code)
    assert "connection refused" in purse.said and cluster.status().acceptance.is_off
    cluster.is_peer_up = True
    done = purse(*words)
    assert done["is_accepting"] and "--connect" not in done["command"] and not cluster.bound


@pytest.mark.usefixtures("calling")
def test_a_called_peer_that_has_moved_names_the_address_that_was_tried(purse, monkeypatch):
    monkeypatch.setattr(purse.cluster, "is_peer_up", False)
    purse.cluster.cut()
    peer = f"{purse.cluster.peer.node_id.hex()}@127.0.0.1:9999"
    purse.printed("channel", "accept", "--call", peer, fails=PeerError.exit_code)
    assert "127.0.0.1:9735" in purse.said and "assent channel address" in purse.said


def test_no_client_exposes_a_host_behind_a_proxy(purse, monkeypatch):
    monkeypatch.setattr(purse.cluster, "has_proxy", True)
    purse.printed("channel", "accept", "shop.example", fails=Refused.exit_code)
    assert "socks" in purse.said and not purse.cluster.bound
    assert purse("channel", "accept", "a" * 56 + ".onion")["listens"] == "127.0.0.1:9735"


def test_no_client_overrides_the_hosts_config(purse):
    purse.cluster.fixed = "127.0.0.1:9735"
    purse.cluster.restart(HOST)
    purse.cluster.run(ms=6_000)
    assert purse("channel", "accept", "other.example")["listens"] == "127.0.0.1:9735"
    purse.printed("channel", "accept", "other.example", "--bind", "0.0.0.0", fails=Refused.exit_code)
    assert "lightning_listen" in purse.said
