"""One `assent approve` sets a member's backend, listener and, on mainnet, its cap, dealer and peers."""

import socket
from types import SimpleNamespace

import click
import pytest
from e2e.tour import REPOSITORY
from msgspec.structs import replace
from worlds.controlled import call, code_of
from worlds.mainnet_channels import MainnetNodes
from worlds.ports import free_port

from assent.cli.commands import run
from assent.cli.inbox import member, member_questions
from assent.node import Node
from cluster.admin.control.channel_requests import ApproveChannels, GetMemberNeeds
from cluster.io.settings.files import profile_of_text
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.io.walletdb.backend_config import ElectrumBackend, NodeBackend
from cluster.process.settings.config import Config, read_config, write_config
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest
from cluster.signer.node.owner_commands import Answer

PEERS = [b"\x02" + x.to_bytes(32) for x in (1, 2, 3, 4, 6, 8)]
IDS = [peer.hex() for peer in PEERS]
SCRIPT = ("--yes", "--accept-unreviewed")


@pytest.fixture
def world():
    world = MainnetNodes(3, 4)
    for name in world.node_names:
        world.see_chain(name)
    world.proposed = world.charter(0, "channels")
    world.subject = digest(encode(world.proposed))
    world.propose(world.proposed)
    assert world.run(lambda: all(world.node(name).plan(world.subject) for name in world.node_names))
    return world


@pytest.fixture
def datadir(tmp_path):
    datadir = DataDir(tmp_path, "mainnet")
    datadir.backup_dir.mkdir(parents=True)
    config = Config("node", "node0", "mainnet", chain=(NodeBackend("127.0.0.1:1"),))
    write_private(datadir.config_file, write_config(config))
    return datadir


@pytest.fixture
def approve(world, datadir, monkeypatch):
    """Return a function that runs the command on node0, and presses Ctrl-C when it has nothing more to type."""
    monkeypatch.setattr("assent.cli.common.call.Call.locate", lambda call, role="": datadir)
    monkeypatch.setattr(Node, "_call", lambda node, request: call(world, "node0", request))
    monkeypatch.setattr(
        Node, "_call_as_owner", lambda _, request, key: call(world, "node0", request, as_owner=True)
    )
    monkeypatch.setattr(Node, "use_settings", lambda *_: None)
    monkeypatch.setattr(member, "owner_signer", lambda call, node: None)
    monkeypatch.setattr("assent.cli.inbox.node.owner_signer", lambda call, node: None)
    monkeypatch.setattr(member_questions, "own_address", str)
    for module in ("assent.cli.inbox.member", "assent._device.channels.member_backup"):
        clock = SimpleNamespace(time=lambda: world.now.wall_ms / 1000, monotonic=float)
        monkeypatch.setattr(f"{module}.time", clock)
    monkeypatch.setattr("sys.stdin.isatty", lambda: True)

    def approve(*options, typed=(), wait=("--wait", "0s")):
        answers = list(typed)

        def prompt(question, **more):
            click.echo(question, err=True)
            if not answers:
                raise click.Abort
            return answers.pop(0)

        monkeypatch.setattr("click.prompt", prompt)
        code = run(["approve", world.subject.hex(), *wait, *options])
        assert not answers
        return code

    return approve


def stage(world):
    return world.node("node0").plan(world.subject).stage


def first_rule(world):
    """Restart node0, let the others approve, and return node0's rule for channels."""
    world.restart("node0")
    for name in world.node_names[1:]:
        world.answer(name, Answer(world.subject, True, accepts_unreviewed=True))
    assert world.run(lambda: stage(world) == "made")
    return world.node("node0").judge.profiles.profile_for(world.proposed.wallet_id).channels


def test_each_wrong_answer_is_asked_again_and_the_terms_outlast_a_restart(world, approve, datadir, tmp_path):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        free = f"127.0.0.1:{free_port()}"
        listen = ("0.0.0.0", f"127.0.0.1:{taken.getsockname()[1]}", free)
        terms = ("15", "0sat", "0.015 BTC", "coord-client", "node1", "spare-client")
        peers = ("02ab", " ".join(IDS), ",".join(IDS[:5]))
        backup = (f"{tmp_path}/absent/", str(datadir.config_file), "")
        assert approve(typed=("yes", "unreviewed", *listen, *terms, *peers, *backup)) == 5
    assert read_config(datadir).member_listen == f"tcp://{free}"
    rule = first_rule(world)
    assert (rule.total_sats, list(dict(rule.dealers))) == (1_500_000, ["spare-client"])
    assert rule.accept.peers == set(PEERS[:5])


@pytest.mark.parametrize("options", [(), ("--peers", "anyone")])
def test_with_a_cap_strangers_open_channels_only_if_the_owner_says_so(world, approve, options):
    assert approve(*SCRIPT, "--cap", "1btc", *options) == 0
    assert (first_rule(world).accept is not None) == bool(options)


def test_without_a_cap_the_policy_has_none(world, approve):
    assert approve(*SCRIPT) == 0 and first_rule(world).total_sats is None


@pytest.mark.parametrize(
    ("options", "typed"),
    [
        ((), ("yes", "unreviewed", "1btc")),
        (("--yes", "--cap", "1btc"), ("yes",)),
        ((*SCRIPT, "--dealer", "client"), ()),
        ((*SCRIPT, "--chain", "default"), ()),
    ],
)
def test_an_interrupted_or_invalid_approval_changes_nothing(world, approve, datadir, options, typed):
    before = datadir.config_file.read_text()
    assert approve("--listen", f"127.0.0.1:{free_port()}", *options, typed=typed) not in {0, 1}
    assert (stage(world), datadir.config_file.read_text()) == ("proposed", before)


def test_a_plain_approval_asks_nothing_more_of_a_member_that_sees_the_chain(world, approve, capsys):
    assert approve(typed=("yes", "unreviewed"), wait=()) == 0
    assert stage(world) == "agreed" and "--setup" in capsys.readouterr().err


@pytest.mark.parametrize("has_oracles", [False, True])
def test_a_member_is_asked_for_the_backend_that_it_needs(
    world, approve, datadir, monkeypatch, capsys, has_oracles
):
    write_private(datadir.config_file, write_config(Config("node", "node0", "mainnet")))
    world.node("node0").chain.has_backend = False
    if has_oracles:
        needs = replace(call(world, "node0", GetMemberNeeds(world.subject)), has_oracles=True)
        monkeypatch.setattr(Node, "member_needs", lambda node, subject: needs)
    approve(*["--setup"] * has_oracles, typed=("yes", "unreviewed", "http://al:hunter2@127.0.0.1:1"), wait=())
    screen = capsys.readouterr().err
    assert screen.count("Chain backend") == 2 and "hunter2" not in screen


@pytest.mark.parametrize("socks", ["", "127.0.0.1:1"])
def test_the_defaults_are_the_client_s_backend_and_a_loopback_port(approve, datadir, monkeypatch, socks):
    client, chain = (
        DataDir(datadir.root / "client", "mainnet"),
        (ElectrumBackend("127.0.0.1", 1, True, bytes(32)),),
    )
    client.path.mkdir(parents=True)
    write_private(
        client.config_file, write_config(Config("client", "c", "mainnet", chain=chain, socks=socks))
    )
    write_private(datadir.config_file, write_config(Config("node", "node0", "mainnet")))
    report = SimpleNamespace(where="", tip=SimpleNamespace(height=1), warnings=())
    monkeypatch.setattr(
        "assent.cli.common.call.Call.locate", lambda call, role="": client if role else datadir
    )
    monkeypatch.setattr("assent._client.backend.backend.check_backend", lambda *_: report)
    monkeypatch.setattr(member_questions, "check_port", lambda *_: None)
    approve(typed=("yes", "unreviewed", "", *(() if socks else ("", "1btc", "", "", ""))))
    config = read_config(datadir)
    assert config.chain == (() if socks else chain)
    assert socks or config.member_listen.startswith("tcp://127.0.0.1:")


@pytest.mark.parametrize("when", ["approved", "asked", "restarted"])
def test_an_owner_stops_waiting_once_another_has_declined(world, approve, tmp_path, capsys, when):
    words = (*SCRIPT, "--backup", str(tmp_path), "--json")
    if when == "approved":
        assert approve(*words) == 5
    world.answer("node1", Answer(world.subject, False))
    world.run(ms=1_000)
    if when == "restarted":
        world.restart("node0")
        world.see_chain("node0")
        world.run(ms=1_000)
        assert approve(*words) == 5
        world.run(ms=1_000)
    assert approve(*words) and "proposal-ended" in capsys.readouterr().out


def test_a_late_owner_is_asked_nothing(world, approve, capsys):
    world.node("node0").plan(world.subject).expires_at_ms = 1
    assert approve("--json") and "proposal-ended" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("policy", "is_allowed"), [("solo", True), ("couple", False), ("company", False), ("channels", False)]
)
def test_terms_do_not_get_round_the_consents_of_a_loosening(world, monkeypatch, policy, is_allowed):
    profiles, text = (
        world.node("node0").judge.profiles,
        (REPOSITORY / "configs" / f"{policy}.yaml").read_text(),
    )
    monkeypatch.setattr(profiles, "profile_for", lambda wallet_id: profile_of_text(text))
    assert bool(call(world, "node0", GetMemberNeeds(world.subject)).terms_fault) != is_allowed
    if is_allowed:
        return
    request = ApproveChannels(world.subject, True, "1btc", "", "")
    assert code_of(lambda: call(world, "node0", request, as_owner=True)) == "command-not-applicable"
    assert stage(world) == "proposed"


def test_the_node_itself_checks_the_acknowledgement_and_the_dealer(world):
    def refusal(*fields):
        return code_of(lambda: call(world, "node0", ApproveChannels(world.subject, *fields), as_owner=True))

    assert refusal(False, "1btc", "", "") == "unreviewed-protocol"
    assert refusal(True, "1btc", "coord-client", "") == "invalid-name"
