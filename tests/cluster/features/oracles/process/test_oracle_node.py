# tier: quick
"""A node as an oracle: its settings, the tags of its backends, and when it may trust its chain watcher."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace

import pytest

from cluster.features.oracles.process import attest_thread
from cluster.features.oracles.process import node as oracle_node
from cluster.features.oracles.process.attest_thread import backend_tags
from cluster.features.oracles.process.attester import CONFIRMED_MS
from cluster.features.oracles.process.settings import OracleSettings, read_settings, store_settings
from cluster.io.settings.strict_yaml import SettingsError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backend_config import CoreBackend, ElectrumBackend, NodeBackend
from cluster.process.settings.config import Config, parse_config, write_config
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.parts import Parts
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.oracles import AttestationsQuery
from cluster.protocol.roster.roster import Standing

NODE = Config("node", "home", "regtest", chain=(NodeBackend("127.0.0.1:18444"),), oracle=True, oracle_from=0)
COORDINATOR = Config("coordinator", "relay", "regtest", oracles=("tcp://[::1]:7714", "tcp://a.example:1"))


@pytest.mark.parametrize(
    "config", [NODE, replace(NODE, oracle=False), replace(NODE, oracle_from=None), COORDINATOR]
)
def test_a_rewritten_config_keeps_the_keys(config: Config) -> None:
    assert parse_config(write_config(config).decode(), "config.yaml") == config


@pytest.mark.parametrize(
    ("role", "lines", "key"),
    [
        ("node", "oracle: true", "oracle"),
        ("node", "chain: a\noracle: 1", "oracle"),
        ("node", "chain: a\noracle_from: -1", "oracle_from"),
        ("node", "chain: a\noracle_from: true", "oracle_from"),
        ("node", "oracles: [tcp://a:1]", "oracles"),
        ("client", "chain: a\noracle: true", "oracle"),
        ("coordinator", "oracles: [a]", "oracles"),
        ("coordinator", f"oracles: [{', '.join(f'tcp://a:{port}' for port in range(1, 18))}]", "oracles"),
    ],
)
def test_a_wrong_setting_is_refused_by_name(role: str, lines: str, key: str) -> None:
    with pytest.raises(SettingsError, match=rf"\b{key}\b"):
        parse_config(f"version: 1\nrole: {role}\nname: a\nnetwork: regtest\n{lines}\n", "config.yaml")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("version: 1", "version: 2"),
        ("regtest", "signet"),
        ('"11', '"'),
        ("127.0.0.1:7714", "a:1"),
        ("from: 0", "from: a"),
    ],
)
def test_a_standalone_oracle_reads_its_settings_and_refuses_wrong_ones(tmp_path, old: str, new: str) -> None:
    datadir, settings = (
        DataDir(tmp_path, "regtest"),
        OracleSettings(b"\x11" * 32, NODE.chain, first=0, socks="a:1"),
    )
    datadir.create()
    store_settings(datadir, settings)
    assert read_settings(datadir) == settings
    datadir.oracle_settings_file.write_text(datadir.oracle_settings_file.read_text().replace(old, new))
    with pytest.raises(SettingsError):
        read_settings(datadir)


def test_backends_are_tagged_by_host_and_loopback_by_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    local = [
        NodeBackend("localhost"),
        CoreBackend("http://127.0.0.1:8332"),
        ElectrumBackend("::1", 1, secure=False),
    ]
    remote = [NodeBackend("Node.example.:8333"), ElectrumBackend("node.example", 1, secure=True)]
    here = backend_tags(local + remote, "signet")
    monkeypatch.setattr(attest_thread.socket, "gethostname", lambda: "another-machine")
    there = backend_tags(local + remote, "signet")
    assert (len(here), here[0] == there[0], here[1] == there[1]) == (2, False, True)


@pytest.fixture
def oracle(tmp_path, monkeypatch: pytest.MonkeyPatch):
    """A node's oracle whose watcher, clock and attester the test controls."""
    made = SimpleNamespace(now=Now(0, 0), watch=SimpleNamespace(trouble="", confirmed=Now(0, 0)))
    monkeypatch.setattr(oracle_node, "system_clock", lambda: made.now)
    monkeypatch.setattr(oracle_node, "AttestThread", lambda *_: ExitStack())
    monkeypatch.setattr(oracle_node.Attester, "answer", lambda self, query, now: query)
    node = SimpleNamespace(
        parts=Parts(None, ()),
        roster=SimpleNamespace(
            network="regtest",
            role_of=lambda key: "node" if any(key) else "",
            standing=lambda key: Standing.MEMBER if any(key) else Standing.STRANGER,
        ),
        chain=SimpleNamespace(fault="", news=SimpleNamespace(tip_ms=0, sixth_ms=0)),
    )
    party = SimpleNamespace(config=NODE, datadir=DataDir(tmp_path, "regtest"))
    running = oracle_node.NodeOracle(
        party, Seed(bytes(32)).keys("regtest"), node, made.watch, ExitStack(), print
    )

    def is_answered(asker: int = 1, count: int = 0) -> bool:
        replies = []
        message = SimpleNamespace(body=AttestationsQuery(bytes([asker]) * 32, (bytes(32),), 0, count))
        turn = SimpleNamespace(now=made.now, reply=lambda *reply: replies.append(reply))
        node.parts.receivers[Kind.ATTESTATIONS_QUERY](message, turn)
        return bool(replies)

    made.is_answered, made.silent = is_answered, lambda: running.status()["oracle"]["silent"]
    return made


@pytest.mark.parametrize(
    ("trouble", "confirmed", "now_ms", "is_silent"),
    [
        ("", Now(0, 0), CONFIRMED_MS, False),
        ("", Now(0, 0), CONFIRMED_MS + 1, True),
        ("down", Now(0, 0), 0, True),
        ("", None, 0, True),
    ],
    ids=["confirmed", "a poll hangs", "a poll failed", "a rescan"],
)
def test_a_node_signs_only_what_its_backend_confirmed_lately(
    oracle, trouble, confirmed, now_ms, is_silent
) -> None:
    oracle.watch.trouble, oracle.watch.confirmed, oracle.now = trouble, confirmed, Now(0, now_ms)
    assert (bool(oracle.silent()), oracle.is_answered()) == (is_silent, not is_silent)


def test_each_member_has_its_own_share_and_strangers_have_none(oracle) -> None:
    answers = [oracle.is_answered(1, 144) for _ in range(20)]
    assert (answers[0], answers[-1], oracle.is_answered(2, 144), oracle.is_answered(0)) == (
        True,
        False,
        True,
        False,
    )


@pytest.mark.parametrize(
    ("role", "lines", "place"),
    [
        ("node", "chain: {oracles: {home: ab}, need: 1}", "node's policy"),
        ("node", "chain: [a, {use: filters}]", "node's policy"),
        ("node", "chain: {kind: core, oracle: true}", "top level"),
        ("node", "oracles: {home: ab}", "DATADIR/coordinator/NETWORK/config.yaml.*node's policy"),
        ("node", "tell: [a]", "DATADIR/coordinator/NETWORK/config.yaml"),
        ("coordinator", "oracles: {home: ab}", "node's policy"),
        ("coordinator", "oracle: true", "DATADIR/NETWORK/config.yaml"),
        ("client", "oracle_from: 1", "DATADIR/NETWORK/config.yaml"),
        ("person", "state_store: a", "DATADIR/NETWORK/config.yaml"),
    ],
)
def test_a_misplaced_setting_is_told_where_it_belongs(role: str, lines: str, place: str) -> None:
    with pytest.raises(SettingsError, match=place):
        parse_config(f"version: 1\nrole: {role}\nname: a\nnetwork: regtest\n{lines}\n", "config.yaml")
