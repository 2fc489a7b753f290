# tier: all
"""Status, doctor, metrics, notifications and evidence, read from nodes that ask real oracles."""

from __future__ import annotations

import json
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from msgspec import to_builtins
from worlds.audited_worlds import audit_of
from worlds.control_sockets import answering
from worlds.notified import Notified
from worlds.oracles import DEEP, OracleWorld, chain_section, oracle_key, oracle_secret
from worlds.prometheus import promtool, values_in

from assent._device.monitoring import health, metrics_text
from assent.cli.commands import run
from assent.node import Node
from cluster.admin.coordinator_handler import CoordinatorHandler
from cluster.admin.node_handler import NodeHandler
from cluster.admin.status.evidence import EvidenceHandler
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.protocol.evidence.file import write_evidence
from cluster.protocol.evidence.oracles import OracleEvidence
from cluster.protocol.messages.codec import encode
from cluster.protocol.oracles.attestations import Attestation, attest
from cluster.protocol.records.signer.oracles import OracleConflict

MINUTE_MS = 60_000
CLAIM = Attestation(b"\x01" * 32, 7, b"\x02" * 32, bytes(32), 1_000)
FALSE_CLAIM = replace(CLAIM, filter_hash=b"\x03" * 32)


@pytest.fixture(scope="module")
def datadir(tmp_path_factory):
    root = tmp_path_factory.mktemp("device")
    write_private(root / "passphrase", b"the passphrase of this device")
    common = ["--network", "regtest", "--kdf-memory", "19", "--passphrase-file", str(root / "passphrase")]
    assert run(["init", "--role", "node", "--name", "node0", "--datadir", str(root / "a"), *common]) == 0
    beside = ["--datadir", str(root / "a" / "coordinator"), "--listen", "tcp://127.0.0.1:7711"]
    assert run(["init", "--role", "coordinator", "--name", "c", *beside, *common]) == 0
    return DataDir(root / "a", "regtest")


class Owner:
    """Runs commands against a node of an `OracleWorld`, through a control socket."""

    def __init__(self, datadir, capsys, **options):
        self.datadir, self._capsys, self.world = datadir, capsys, OracleWorld(**options)
        self.name = self.world.asker

    def handle(self, request):
        world, name = self.world, self.name
        disk = world.seats[name].disk
        if request["do"] == "evidence":
            return EvidenceHandler(lambda: disk, world.roster, lambda _: None).handle(request)
        judge = world.watch.judges[name].inner
        handler = NodeHandler(world.node(name), encode(world.roster), judge, lambda: disk)
        return handler.handle(request, world.clock(name), world.entropy())[0]

    @contextmanager
    def running(self):
        with answering(self.datadir, self.handle):
            yield

    def types(self, *words, code=0):
        self._capsys.readouterr()
        with self.running():
            ended = run([*words, "--datadir", str(self.datadir.root)])
        out, self.err = self._capsys.readouterr()
        assert ended == code, self.err
        return json.loads(out) if "--json" in words else out

    def doctor(self):
        """Return the codes of the problems and of the reminders about oracles. The missing anchor is a problem too."""
        found = self.types("doctor", "--json", code=3)
        codes = ([finding["code"] for finding in found[key]] for key in ("found", "reminders"))
        return tuple([code for code in group if "oracle" in code or "view" in code] for group in codes)

    def metrics(self):
        with self.running():
            return values_in(metrics_text([self.datadir]))

    def is_healthy(self):
        with self.running():
            return "view-not-fresh" not in [reason.code for reason in health([self.datadir]).reasons]

    def alarms(self):
        alarms = self.types("status", "--json")["heads"]["alarms"]
        return [alarm["code"] for alarm in alarms if "oracle" in alarm["code"] or "chain" in alarm["code"]]

    def wait(self, minutes):
        """Let time pass, with traffic for long enough that the oracles are asked twice."""
        self.world.advance((minutes - 1) * MINUTE_MS)
        self.world.run(ms=MINUTE_MS + 3_000)

    def catch(self, liar):
        first, second = (attest(oracle_secret(liar), claim, bytes(32)) for claim in (CLAIM, FALSE_CLAIM))
        world, record = self.world, OracleConflict(self.world.now.wall_ms, oracle_key(liar), first, second)
        visit = world.node(self.name).visited
        world.perform(
            self.name, visit(lambda turn: turn.store(record), world.clock(self.name), world.entropy())
        )


@pytest.fixture
def owner(datadir, capsys):
    return Owner(datadir, capsys)


@pytest.fixture
def informed(owner):
    owner.world.tell()
    owner.wait(3)
    return owner


def test_a_fresh_view_shows_each_oracle_everywhere(informed):
    [view] = informed.types("status", "--json")["oracle_views"]
    assert (view["fault"], view["height"], view["need"], view["use"]) == ("", 1_000, 2, "statements")
    assert [(oracle["name"], oracle["height"]) for oracle in view["oracles"]] == [
        (f"node{i}", 1_000) for i in range(3)
    ]
    text, wallet = informed.types("status"), view["wallet"]
    assert "2 of 3 oracles: fresh, block 1_000" in text and "oracle node2: block 1_000, " in text
    assert informed.doctor() == ([], [])
    informed.types("doctor", code=3)
    assert informed.err.count("oracle node1: block 1_000, ") == 1
    values = informed.metrics()
    assert (values[f"oracle_view_fresh {wallet}"], values[f"oracle_height node0 {wallet}"]) == (1, 1_000)
    assert values[f"oracle_age_seconds node0 {wallet}"] == view["oracles"][0]["age_ms"] // 1000 <= 60


def test_a_node_without_oracles_says_nothing_of_them(informed):
    informed.name = "node0"
    assert "oracle" not in json.dumps(informed.types("status", "--json")) + informed.types("status")
    assert [key for key in informed.metrics() if "oracle" in key] == []


def test_missing_answers_are_a_fault_only_after_the_first_minutes(owner):
    assert (owner.doctor(), owner.is_healthy()) == (([], ["view-not-fresh"]), True)
    assert not any(key.startswith(("oracle_up", "oracle_age")) for key in owner.metrics())
    assert "NOT FRESH" not in owner.types("status")
    owner.wait(3)
    assert (owner.doctor(), owner.is_healthy()) == ((["view-not-fresh", *["oracle-unheard"] * 3], []), False)
    assert "NOT FRESH for 3min (policy-chain-quorum)" in owner.types("status")


def test_oracles_fall_silent_and_the_owner_is_told_once_each_time(informed):
    notified = Notified(informed.datadir)

    def told():
        with informed.running():
            return [("alarm", code) for code in notified.alarms(after_s=600)]

    troubles, wallet = informed.world.troubles, informed.world.wallet.charter.name
    troubles["node0"] = "away"
    informed.wait(11)
    assert (informed.doctor(), informed.is_healthy()) == ((["oracle-silent", "no-spare-oracle"], []), True)
    values = informed.metrics()
    assert (values[f"oracle_up node0 {wallet}"], values[f"oracle_up node1 {wallet}"]) == (0, 1)
    assert values[f"oracle_age_seconds node0 {wallet}"] > 660
    for times in (1, 2):
        troubles["node1"] = "away"
        informed.wait(11)
        informed.wait(1)
        assert informed.doctor() == (["view-not-fresh", "oracle-silent", "oracle-silent"], [])
        assert (informed.alarms(), len(told())) == ([], times - 1)
        informed.wait(30)
        assert informed.alarms() == ["policy-chain-fresh"]
        assert informed.metrics()[f"alarm {informed.name} policy-chain-fresh"] == 1
        assert told() == told() == [("alarm", "policy-chain-fresh")] * times
        del troubles["node1"]
        informed.wait(2)
        assert (informed.alarms(), len(told())) == ([], times)
    informed.catch("node2")
    assert told()[-1] == ("alarm", "oracle-conflict")


def test_a_policy_that_needs_all_its_oracles_gets_a_reminder(datadir, capsys):
    owner = Owner(datadir, capsys, oracles=2)
    owner.world.tell()
    owner.wait(3)
    assert owner.doctor() == ([], ["no-spare-oracle"])


def test_oracles_that_a_working_backend_makes_needless_are_not_silent(datadir, capsys):
    owner = Owner(datadir, capsys, use="filters")
    owner.world.tell(to=[owner.name])
    owner.wait(3)
    assert owner.doctor() == ([], [])
    assert "oracle node0: not asked" in owner.types("status")


def test_two_oracles_behind_one_backend_count_as_one(informed):
    oracles = informed.world.oracles
    oracles["node2"].backends = oracles["node0"].backends
    informed.wait(2)
    assert informed.doctor() == (["oracles-share-backend"], [])
    assert "node0 and node2" in informed.types("doctor", code=3)


def test_a_first_device_shows_which_nodes_offer_keys(informed):
    world, beside = informed.world, informed.datadir.beside("coordinator")
    [name] = world.coordinator_names
    handler = CoordinatorHandler(
        world.seats[name].machine, world.seats[name].identity.public, encode(world.roster)
    )
    with answering(beside, lambda request: handler.handle(request, world.clock(name), bytes(32))[0]):
        offered = informed.types("status", "--json")["oracles_offered"]
        assert f"node node1 offers oracle key {oracle_key('node1').hex()}" in informed.types("status")
    assert offered == {name: oracle_key(name).hex() for name in world.oracle_names}
    links = [
        {"address": "tcp://127.0.0.1:1", "answered_ms": 3_000},
        {"address": "tcp://127.0.0.1:2", "answered_ms": None, "trouble": "refused"},
    ]
    linked = to_builtins(handler.handle({"do": "status"}, world.clock(name), bytes(32))[0])
    with answering(beside, lambda request: linked | {"oracle_links": links}):
        text = informed.types("status")
    assert ":1: answered 3 s ago\n" in text and ":2: no answer since this start, UNREACHABLE: refused" in text
    with answering(beside, lambda request: {"role": 1}):
        assert "oracles_offered" not in informed.types("status", "--json")


def test_an_oracles_name_stays_text(informed):
    name = 'a"} 1\nassent_up{x="\\\x1b[2J'

    def renamed(request):
        reply = to_builtins(Owner.handle(informed, request))
        for view in reply.get("oracle_views", ()):
            view["oracles"][0].update(name=name, is_silent=True)
        return reply

    informed.handle = renamed
    text = informed.types("status") + informed.types("doctor", code=3) + informed.err
    assert "\x1b" not in text and "\nassent_up" not in text and text.count("assent_up") == 3
    assert informed.metrics()[f"oracle_height {name} {informed.world.wallet.charter.name}"] == 1_000
    with informed.running():
        promtool("check", "metrics", given=metrics_text([informed.datadir]).decode())


def test_a_conflict_is_an_alarm_while_the_policy_names_the_oracle_and_stays_evidence(informed, tmp_path):
    world, file = informed.world, str(tmp_path / "lie.json")
    informed.catch("node1")
    world.restart(informed.name)
    informed.wait(2)
    assert (informed.alarms(), informed.doctor()) == (["oracle-conflict"], (["oracle-conflict"], []))
    assert informed.metrics()[f"oracle_conflict node1 {world.wallet.charter.name}"] == 1
    world.adopt(informed.name, DEEP.format(chain=chain_section(["node0", "node2"], 2)))
    world.restart(informed.name)
    informed.wait(2)
    assert (informed.alarms(), informed.doctor()[0]) == ([], [])
    [listed] = informed.types("evidence", "list", "--json")["evidence"]
    assert (listed["role"], listed["code"]) == ("oracle", "oracle-conflict")
    assert informed.types("evidence", "show", listed["id"], "--json")["proven"]
    informed.types("evidence", "export", listed["id"], "--out", file)
    assert "reveals" not in informed.err
    found = informed.types("evidence", "verify", file, "--json")
    assert (found["holds"], found["identity"], found["roster_compared"]) == (
        True,
        oracle_key("node1").hex(),
        False,
    )


def file_of(second, signer="a"):
    pair = attest(oracle_secret("a"), CLAIM, bytes(32)), attest(oracle_secret(signer), second, bytes(32))
    return json.loads(write_evidence(OracleEvidence(oracle_key("a"), *pair), ""))


def verified(file: Path, content) -> int:
    file.write_text(json.dumps(content))
    return run(["evidence", "verify", str(file)])


@pytest.mark.parametrize(
    ("second", "signer", "code"),
    [
        (FALSE_CLAIM, "a", 0),
        (replace(CLAIM, height=8), "a", 0),
        (CLAIM, "a", 7),
        (replace(CLAIM, time_s=0), "a", 7),
        (replace(CLAIM, previous_header=b"\x04" * 32), "a", 7),
        (replace(FALSE_CLAIM, block_hash=b"\x05" * 32), "a", 7),
        (FALSE_CLAIM, "b", 7),
    ],
)
def test_only_one_keys_contradiction_is_evidence(tmp_path, second, signer, code):
    assert verified(tmp_path / "lie.json", file_of(second, signer)) == code


def test_an_altered_file_convicts_no_oracle(tmp_path, capsys):
    honest, whole = file_of(replace(CLAIM, time_s=0)), file_of(FALSE_CLAIM)
    first, second = whole["attestations"]

    def flipped(parts, index):
        return [f"{int(part[0], 16) ^ 1:x}{part[1:]}" if i == index else part for i, part in enumerate(parts)]

    for change, code in (
        *(({"attestations": [first, flipped(second, index)]}, 7) for index in range(3)),
        *(({"attestations": [flipped(first, index), second]}, 7) for index in range(3)),
        ({"attestations": [first, flipped(honest["attestations"][1], 1)]}, 7),
        ({"key": oracle_key("b").hex()}, 7),
        ({"key": "ff" * 32}, 7),
        ({"key": "ff"}, 2),
        ({"key": "no hex"}, 2),
        ({"attestations": [first]}, 2),
        ({"attestations": [first, [second[0][:-2], *second[1:]]]}, 2),
        ({"version": 3}, 2),
        ({"kind": "psig-twice"}, 2),
        ({"about": "somebody"}, 2),
    ):
        assert verified(tmp_path / "lie.json", whole | change) == code, change
        assert len(capsys.readouterr().err.strip().splitlines()) == 1


def test_the_audit_accepts_judgements_by_oracles_and_a_conflict(owner):
    world = owner.world
    late, never = world.pay("late"), world.pay("never")
    view = world.ask(late)
    assert "policy-chain-quorum" in world.judgement(view).codes
    world.tell(late, more_sats=1_000_000)
    world.run(lambda: view.final is not None, ms=2 * MINUTE_MS)
    assert view.final is not None
    owner.catch("node0")
    world.troubles.update(node0="away", node1="away")
    assert "policy-chain-quorum" in world.judgement(world.ask(never)).codes
    assert audit_of(world).findings == ()
    owner.wait(8 * 24 * 60)
    assert audit_of(world).findings == ()
    assert {"chain-facts", "oracle-conflict"} <= {record.kind for record in world.seats[world.asker].disk}


def test_the_typed_status_has_the_views(informed):
    with informed.running():
        status = Node(informed.datadir).status()
    assert ([view.need for view in status.oracle_views], bool(status.oracle)) == ([2], False)
