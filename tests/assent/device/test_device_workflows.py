"""Set-up and recovery work from a program: typed results, events and callbacks, and no output."""

from __future__ import annotations

import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from assent._device.checks.doctor import ProblemCode, find_problems, lacks_wallet
from assent._device.directory.new_party import PartyOptions, create_party
from assent._device.directory.roster import accept_roster, build_roster, fingerprint_of, read_roster
from assent._device.events import NoAnchor, PartyCreated, SealingSeed
from assent._device.recover.client import recover_client
from assent._device.recover.common import RecoveryOptions
from assent._device.recover.coordinator import recover_coordinator
from assent._device.recover.events import CoordinatorRestored
from assent.events import Event, ignore
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened, unseal_seed
from cluster.protocol.keys.sealed import MINIMUM_COST
from cluster.protocol.keys.seed import Seed

ENDPOINT = "tcp://127.0.0.1:9"
PARTIES = (
    PartyOptions(role="node", name="home", network="regtest"),
    PartyOptions(role="coordinator", name="relay", network="regtest", listen=ENDPOINT),
    PartyOptions(role="client", name="laptop", network="regtest"),
)


@dataclass
class Cluster:
    root: Path
    seeds: dict[str, bytes] = field(default_factory=dict)
    events: dict[str, list[Event]] = field(default_factory=dict)

    @property
    def roster_file(self) -> Path:
        return self.root / "roster.json"

    def create(self, options: PartyOptions) -> Path:
        party = create_party(
            self.root / options.name,
            options,
            MINIMUM_COST,
            new_passphrase=lambda: b"old horse",
            show_seed=lambda seed: self.seeds.update({options.name: seed.expose()}),
            progress=self.events.setdefault(options.name, []).append,
        )
        return Path(party.public_part)


@dataclass
class Answers:
    entropy: bytes
    agrees: bool = True
    asked: list[object] = field(default_factory=list)

    def seed(self) -> Seed:
        self.asked.append("seed")
        return Seed(self.entropy)

    def restores_policy(self):
        return False

    def confirm_roster(self, fingerprint: tuple[str, ...]) -> bool:
        self.asked.append(fingerprint)
        return self.agrees

    def new_passphrase(self) -> bytes:
        self.asked.append("passphrase")
        return b"new horse"


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    cluster = Cluster(tmp_path_factory.mktemp("cluster"))
    build_roster([cluster.create(options) for options in PARTIES], cluster.roster_file)
    return cluster


def options_for(name: str, root: Path) -> RecoveryOptions:
    return RecoveryOptions(root=root, network=None, name=name, cost=MINIMUM_COST)


def test_only_a_node_is_warned_of_its_missing_anchor(cluster: Cluster) -> None:
    assert [type(event) for event in cluster.events["home"]] == [SealingSeed, PartyCreated, NoAnchor]
    assert [type(event) for event in cluster.events["laptop"]] == [SealingSeed, PartyCreated]


def test_a_roster_is_stored_only_once_it_is_confirmed(cluster: Cluster) -> None:
    datadir = DataDir(cluster.root / "laptop", "regtest")
    with pytest.raises(ClusterError, check=lambda error: error.code == "not-confirmed"):
        accept_roster(datadir, cluster.roster_file, lambda roster: False)
    with opened(datadir) as party:
        assert party.roster is None
    accepted = accept_roster(datadir, cluster.roster_file, lambda roster: True)
    with opened(datadir) as party:
        assert party.roster == accepted


def test_a_coordinator_is_restored_without_any_output(
    cluster: Cluster, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    answers, events = Answers(cluster.seeds["relay"]), []
    root = tmp_path / "new"
    restored = recover_coordinator(
        options_for("relay", root), cluster.roster_file, "", answers, events.append
    )
    assert answers.asked == ["seed", fingerprint_of(read_roster(cluster.roster_file)), "passphrase"]
    assert events == [CoordinatorRestored("relay", ENDPOINT)]
    datadir = DataDir(root, "regtest")
    assert restored.datadir == str(datadir.path)
    assert unseal_seed(datadir, b"new horse").expose() == cluster.seeds["relay"]
    assert capfd.readouterr() == ("", "")


@pytest.mark.parametrize(
    ("name", "seed_of", "agrees", "code"),
    [
        ("relay", "laptop", True, "not-in-roster"),
        ("laptop", "home", True, "wrong-seed"),
        ("laptop", "laptop", False, "not-confirmed"),
    ],
)
def test_a_failed_recovery_asks_for_no_passphrase_and_writes_nothing(
    cluster: Cluster, tmp_path: Path, name: str, seed_of: str, agrees: bool, code: str
) -> None:
    answers, root = Answers(cluster.seeds[seed_of], agrees), tmp_path / "new"
    with pytest.raises(ClusterError, check=lambda error: error.code == code):
        recover_client(options_for(name, root), "client", cluster.roster_file, (), answers, ignore)
    assert "passphrase" not in answers.asked
    assert not root.exists()


def test_the_doctor_finds_a_stopped_node_without_an_anchor(cluster: Cluster) -> None:
    problems = find_problems(DataDir(cluster.root / "home", "regtest"), ignore)
    assert [problem.code for problem in problems] == [
        ProblemCode.NO_ANCHOR,
        ProblemCode.STOPPED,
        ProblemCode.NOBODY_NOTIFIED,
    ]


def test_the_node_command_loads_no_recovery_pairing_or_payment_code() -> None:
    code = "import sys, assent.cli.by_hand.run; print(*sys.modules)"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    workflows = {name for name in loaded.split() if name.startswith(("assent._device.", "assent._client"))}
    modules = {"assent._device.keys.hardened_keys", "assent._device.directory.locating"}
    assert workflows == modules | {"assent._device.keys", "assent._device.directory"}


def test_the_doctor_notices_a_client_without_a_wallet(cluster: Cluster) -> None:
    assert lacks_wallet(DataDir(cluster.root / "laptop", "regtest"))
    assert not lacks_wallet(DataDir(cluster.root / "home", "regtest"))
