"""A freeze, a rescue, a theft and a recovery each deal with the channel wallet, or say what to do about it."""

import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from worlds.channel_keys import make_channel_wallet
from worlds.homely import AT_NODE, PASS, Home
from worlds.policed import FRIENDS
from worlds.seeded import SeededNodeWorld, recovered

import assent
from assent._device.members.thefts import secure_wallets
from assent._device.members.voters import NodeVoter
from assent._device.recover.events import ChannelsForgotten
from assent.cli.commands import run
from assent.cli.member.theft import _way_out
from assent.node import Node
from cluster.features.channels.signer.paying.payment_ends import PaymentEnds

BOTH = {"vault", "channels"}


@pytest.fixture
def home(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr("assent._client.rescue.freezes.RECEIPTS_S", 0)
    home = Home.make(tmp_path, FRIENDS, people={"ann": ("board",)})
    make_channel_wallet(home.world)
    home.world.run(ms=6_000)
    with home.running():
        yield home


def frozen(home, name="node0"):
    judge, wallets = home.world.watch.judges[name].inner, home.world.node(name).keygen.wallets
    return {wallet.charter.name for key, wallet in wallets.items() if judge.frozen(key)}


def test_freeze_and_thaw_cover_the_channel_wallet_unless_a_wallet_is_named(home, capsys):
    capsys.readouterr()
    assert run(["freeze", "--json", *AT_NODE]) == 0
    assert (json.loads(capsys.readouterr().out)["wallet"], frozen(home)) == ("vault", BOTH)
    assert run(["thaw", *AT_NODE, *PASS]) == 0
    assert "thawed: channels" in capsys.readouterr().out
    assert not frozen(home)
    assert run(["freeze", "--wallet", "vault", *AT_NODE]) == 0
    assert frozen(home) == {"vault"}
    assert run(["freeze", *AT_NODE]) == 0
    assert frozen(home) == BOTH
    assert run(["thaw", "--wallet", "vault", *AT_NODE, *PASS]) == 0
    assert frozen(home) == {"channels"}
    assert run(["thaw", *AT_NODE, *PASS]) == 0
    assert not frozen(home)


@pytest.mark.parametrize(
    ("wallet", "msat", "sats"), [("", 4_005_123, 4_006), ("", 0, 0), ("vault", 9_000, 0)]
)
def test_a_freeze_shows_the_approved_payments_and_what_ends_them(
    home, capsys, monkeypatch, wallet, msat, sats
):
    monkeypatch.setattr(PaymentEnds, "approved_msat", lambda _: msat)
    capsys.readouterr()
    assert run(["freeze", "--json", "--wallet", wallet, *AT_NODE]) == 0
    out, err = capsys.readouterr()
    assert json.loads(out)["approved_channel_sats"] == sats
    words = " ".join(err.split())
    assert ("up to 4,006 sat" in words) == ("close ID --force --wallet channels" in words) == bool(sats)


def test_a_program_freezes_and_thaws_both(home):
    node = assent.Node(home.datadir)
    assert (node.freeze().wallet, frozen(home)) == ("vault", BOTH)
    assert (node.thaw(signer=home.world.seats["node0"].identity.sign).wallet, frozen(home)) == (
        "vault",
        set(),
    )


def test_a_freeze_everywhere_covers_it_and_says_if_that_is_used_up(home, capsys):
    assert run(["freeze", "--everywhere", "--wallet", "channels", *AT_NODE]) == 0
    assert run(["thaw", *AT_NODE, *PASS]) == 0
    assert run(["freeze", "--everywhere", *AT_NODE]) == 0
    assert "the other nodes were NOT asked" in capsys.readouterr().err
    assert frozen(home) == BOTH


def test_a_freeze_everywhere_reaches_the_other_members(home):
    assert run(["freeze", "--everywhere", *AT_NODE]) == 0
    home.world.run(ms=1_000)
    assert frozen(home, "node1") == BOTH


def test_an_approvers_freeze_covers_it(home, monkeypatch, capsys):
    world = home.world
    connection = SimpleNamespace(
        person=world.person("ann"),
        rounds=lambda: range(1),
        send=lambda step: world.perform("ann", step),
        wait=lambda until, timeout_s, any_release=False: world.run(until),
    )
    monkeypatch.setattr("assent._client.rescue.freezes.now", lambda: world.now)
    monkeypatch.setattr("assent.cli.emergency.freeze.read_role", lambda datadir: "person")
    monkeypatch.setattr("assent.cli.emergency.freeze.as_person", lambda call: nullcontext(connection))
    assert run(["freeze", *AT_NODE]) == 0
    assert frozen(home, "node1") == BOTH
    assert "close ID --force --wallet channels" in " ".join(capsys.readouterr().err.split())


@pytest.mark.parametrize(
    ("name", "said"), [("", "channel wallet channels"), ("channels", "the channels of wallet channels")]
)
def test_a_rescue_says_what_it_leaves_out(home, capsys, name, said):
    run(["rescue", "--wallet", name, "--fee-rate", "5sat/vB", *AT_NODE])
    advice = " ".join(capsys.readouterr().err.split())
    assert f"this rescue leaves out {said}; close each channel" in advice
    assert "once the coins are back, run `assent rescue --wallet channels`" in advice


def test_a_thaw_names_the_nodes_that_stay_frozen(home, capsys):
    assert run(["freeze", "--everywhere", *AT_NODE]) == 0
    home.world.run(ms=1_000)
    assert run(["thaw", *AT_NODE, *PASS]) == 0
    assert "vault stays frozen at node1, node2" in capsys.readouterr().err


def test_the_tag_of_a_frozen_channel_payment_is_explained_with_advice(capsys):
    assert run(["policy", "explain", "policy-frozen", "--json"]) == 0
    assert "assent thaw" in json.loads(capsys.readouterr().out)["advice"]


def test_after_a_theft_it_is_frozen_everywhere_and_not_to_be_moved(home):
    assert run(["freeze", *AT_NODE]) == 0
    voter = NodeVoter(Node(home.datadir), lambda: home.world.seats["node0"].identity.sign)
    advice = {one.name: _way_out(one, has_coordinator=True) for one in secure_wallets(voter, ["node2"])}
    assert "assent wallet move" in advice["vault"]
    assert "wallet move" not in advice["channels"] and "assent channel close" in advice["channels"]
    home.world.run(ms=1_000)
    assert frozen(home, "node1") == BOTH


def test_a_member_recovered_from_its_seed_phrase_is_told_to_close_the_channels(tmp_path, monkeypatch):
    monkeypatch.setattr("cluster.protocol.roster.roster.WORDS_MEMORY_BYTES", 64 * 1024)
    world, events = SeededNodeWorld(), []
    make_channel_wallet(world)
    world.settle(6_000)
    for name in BOTH:
        (tmp_path / name).write_bytes(world.backup("node1", name))
    result = recovered(tmp_path, "node", "node1", *(tmp_path / name for name in BOTH), progress=events.append)
    assert set(result.wallets) == BOTH
    assert [event.wallet for event in events if isinstance(event, ChannelsForgotten)] == ["channels"]
