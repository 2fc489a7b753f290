"""The channel commands refuse bad input before they contact anybody, and the other commands ignore a channel wallet."""

import json
import os
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import click
import pytest
from worlds.channel_keys import make_channel_wallet
from worlds.homely import PASS, Home
from worlds.paper_money import POLICY, a_home

from assent._client.backups.backups import export_backup
from assent._client.channels.listing import dealing_key
from assent._client.channels.opening.setup import choose_threshold
from assent._client.channels.peers import parse_peer
from assent._client.moving.shape import Wishes
from assent._client.moving.successor import plan_move
from assent._client.session import ClientSession
from assent.cli.channel.commands import channel
from assent.cli.commands import run
from cluster.errors import PeerError, UsageError
from cluster.features.channels.protocol.group import group_of
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.members.copies import open_backup
from cluster.signer.node.recovery.recovering import recovery_records
from lightning.dealing import Book

NODE = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"


@pytest.fixture(scope="module")
def home(tmp_path_factory):
    root = tmp_path_factory.mktemp("channel-cli")
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(root)
        home = Home.make(root, POLICY)
        home.channels = make_channel_wallet(home.world)
        home.lay_down_client()
    return home


@pytest.fixture
def command(monkeypatch, capsys):
    monkeypatch.setattr(ClientSession, "line", lambda session: pytest.fail("a coordinator was contacted"))
    monkeypatch.setattr("assent._client.new_wallets.keygen.with_newest_roster", lambda client: client)

    def call(*words, at="client", fails=0):
        capsys.readouterr()
        code = run([*words, "--datadir", at, "--json"])
        out, call.said = capsys.readouterr()
        assert code == fails, (out, call.said)
        return json.loads(out)["error"]["code"] if fails else json.loads(out)

    return call


@pytest.fixture
def at_home(home, command, monkeypatch):
    monkeypatch.chdir(home.datadir.root.parent)
    return command


@pytest.mark.parametrize("shown", [channel, *channel.commands.values()], ids=lambda shown: shown.name)
def test_every_help_page_says_what_stays_trusted(shown):
    text = " ".join(shown.get_help(click.Context(shown)).split())
    for words in ("forward only if", "dealer of a book while it deals", "no outsider has reviewed"):
        assert words in text


@pytest.mark.parametrize(("n", "f", "t"), [(3, 1, 2), (4, 1, 3), (5, 1, 3), (5, 2, 3), (7, 1, 4), (7, 3, 4)])
def test_the_default_threshold_lets_the_most_members_be_off(n, f, t):
    assert choose_threshold(n, f, None) == t


@pytest.mark.parametrize(
    ("n", "f", "t", "advice"),
    [
        (2, 1, 2, "2-of-3 works"),
        (8, 1, 5, "--members"),
        (3, 1, 3, "2-of-3 would work"),
        (4, 1, 1, "2-of-4 or 3-of-4 would work"),
        (4, 2, None, "choose 1"),
        (5, 0, 3, "choose 1 to 2"),
    ],
)
def test_a_forbidden_shape_names_one_that_works(n, f, t, advice):
    with pytest.raises(UsageError, match=advice):
        choose_threshold(n, f, t)


@pytest.mark.parametrize(
    ("text", "address"),
    [("Peer.Example:1", "peer.example:1"), ("[::1]:9736", "[::1]:9736"), ("127.0.0.1", "127.0.0.1:9735")],
)
def test_a_peer_is_read(text, address):
    assert parse_peer(f"{NODE}@{text}") == (bytes.fromhex(NODE), address)


@pytest.mark.parametrize(
    "text",
    [NODE, "@a:1", f"{NODE[:-2]}@a:1", f"02{'00' * 32}@a:1", f"{NODE}@a:0", f"{NODE}@a:65536", f"{NODE}@::1:9735",
     f"{NODE}@1.2.3.999:1", f"{NODE}@a b:1", f"{NODE}@a..b:1", f"{NODE}@a\n:1", f"{NODE}@tcp://a:1"],
)  # fmt: skip
def test_a_malformed_peer_is_one_line(text):
    with pytest.raises(UsageError) as caught:
        parse_peer(text)
    assert (caught.value.code, "\n" in str(caught.value)) == ("invalid-peer", False)


@pytest.mark.parametrize(
    ("words", "exit_code", "expected"),
    [
        (("open", "nobody", "1btc"), 2, "invalid-peer"),
        (("open", f"{NODE}@peer.invalid:1", "100000"), 2, "invalid-amount"),
        (("list", "--wallet", "vault"), 3, "no-channel-wallet"),
        (("close", "abcd", "--force", "--fee", "2sat/vB"), 2, "conflicting-options"),
        (("deal", "--key", "regtest:00"), 2, "conflicting-options"),
        (("deal", "--key", "regtest:00", "--out", "a.book"), 2, "invalid-dealing-key"),
        (("deal", "--key", f"signet:{NODE}", "--out", "a.book"), 2, "invalid-dealing-key"),
        (("deal", "--key", f"mainnet:{NODE}", "--out", "a.book"), 2, "invalid-dealing-key"),
        (("deal", "--out", "pass"), 3, "file-exists"),
        (("upload", "pass"), 2, "invalid-book"),
        (("setup", "--name", "other", "--threshold", "3"), 2, "invalid-channel-shape"),
        (("setup", "--name", "other", "--host", "node0"), 2, "unknown-coordinator"),
        (("setup", "--name", "vault"), 3, "wallet-name-taken"),
    ],
)
def test_bad_input_contacts_nobody(at_home, words, exit_code, expected):
    assert at_home("channel", *words, *PASS, fails=exit_code) == expected
    assert len(at_home.said.splitlines()) == 1


def test_without_a_channel_wallet_nothing_starts(tmp_path, command, monkeypatch):
    a_home(tmp_path)
    monkeypatch.chdir(tmp_path)
    assert command("channel", "list", fails=3) == "no-channel-wallet"


def test_a_repeated_set_up_shows_the_wallet(home, at_home):
    shown = at_home("channel", "setup", *PASS)
    assert (shown["must_stay_on"], shown["threshold"], shown["host"]) == (3, 2, "coord")
    assert shown["dealing_key"] == dealing_key(home.channels)
    assert "no outsider has reviewed" in at_home.said


def test_a_signer_that_knows_only_the_key_deals_a_book(home, at_home):
    at_home("init", "--role", "node", "--name", "offline", "--kdf-memory", "19", *PASS, at="offline")
    words = (
        "channel",
        "deal",
        "--key",
        dealing_key(home.channels),
        "--out",
        "one.book",
        "--bits",
        "9",
        *PASS,
    )
    [shown] = at_home(*words, at="offline")["books"]
    data = Path("one.book").read_bytes()
    assert Book.read(data, "regtest", group_of(home.channels).key).header.id.hex() == shown["id"]
    assert "while it deals" in at_home.said
    Path("one.book").write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
    assert at_home("channel", "upload", "one.book", *PASS, fails=2) == "invalid-book"


def test_a_nodes_computer_deals_as_its_unused_client(home, at_home):
    at_home("init", "--role", "node", "--name", "office", "--kdf-memory", "19", *PASS, at="office")
    key = dealing_key(home.channels)
    at_home(
        "channel", "deal", "--as-client", "--key", key, "--out", "two.book", "--bits", "9", *PASS, at="office"
    )
    book = Book.read(Path("two.book").read_bytes(), "regtest", group_of(home.channels).key)
    seed = unseal_seed(DataDir(Path("office"), "regtest"), Path(PASS[1]).read_bytes().rstrip())
    assert book.header.dealer == seed.beside("client").keys("regtest").identity().public


def test_a_node_only_approves_forced_closes_of_its_own_channels(home, at_home):
    assert at_home("channel", "close", "abcd", *PASS, at="node0", fails=2) == "wrong-role"
    with home.running():
        assert at_home("channel", "close", "abcd", "--force", *PASS, at="node0", fails=2) == "unknown-channel"


def test_commands_without_a_wallet_keep_the_ordinary_one(home, at_home):
    with home.running():
        for at in ("client", "node0"):
            assert at_home("descriptor", at=at)["descriptor"] == home.wallet.public.descriptor()
            assert at_home("backup", "show", at=at)["wallet"] == "vault"
    assert at_home("descriptor", "--wallet", "channels")["descriptor"] == home.channels.public.descriptor()


def test_a_channel_wallet_is_neither_moved_nor_a_successor(home):
    roster_store, book = home.world.client.roster_store, home.world.client.book
    assert plan_move(roster_store, book, "", Wishes()).old.charter.name == "vault"
    for name, wishes, code in (
        ("channels", Wishes(), "channel-wallet-fixed"),
        ("", Wishes("channels"), "invalid-successor"),
    ):
        with pytest.raises(UsageError) as caught:
            plan_move(roster_store, book, name, wishes)
        assert caught.value.code == code


@pytest.mark.parametrize(
    ("is_older", "expected"), [(True, "coordinator-too-old"), (False, "channel-host-unreachable")]
)
def test_set_up_proposes_nothing_to_an_older_or_silent_host(at_home, monkeypatch, is_older, expected):
    def greet(call, *_):
        call.refused.update(call.coordinators if is_older else ())

    line = SimpleNamespace(
        client=SimpleNamespace(call_host=greet), send=lambda step: None, wait=lambda *_: False
    )
    line.release_error = lambda host: PeerError("another release", code="coordinator-too-old")
    monkeypatch.setattr(ClientSession, "line", lambda session: nullcontext(line))
    assert at_home("channel", "setup", "--name", "second", *PASS, fails=7) == expected


def test_a_member_recovers_its_share_from_the_seed_and_the_backup(home):
    exported = export_backup(DataDir(home.datadir.root.parent / "client", "regtest"), "channels")
    backup, wallet = open_backup(exported.content)
    assert group_of(wallet) == group_of(home.channels)
    keys, entry = home.world.keys["node0"], home.world.roster.nodes[0]
    records = recovery_records([(backup, wallet)], keys, entry, at_ms=0, random=os.urandom)
    assert [record.wallet_id for record in records if record.kind == "wallet"] == [wallet.wallet_id]


def test_a_member_verifies_the_backup_that_it_writes(home, at_home, monkeypatch, tmp_path):
    def show(name, fails=0):
        at_home(
            "backup", "show", "--wallet", "channels", "--out", str(tmp_path / name), at="node0", fails=fails
        )
        return at_home.said

    with home.running():
        assert "on this node's own disk" in show("near")
        monkeypatch.setattr("assent._client.backups.backups.store_copy", lambda *_, **__: True)
        assert "backup check" not in show("far")
        monkeypatch.setattr(
            "assent.cli.emergency.backup.write_private", lambda path, data, **_: path.write_bytes(data[:-9])
        )
        assert "verified" not in show("cut", fails=3)
