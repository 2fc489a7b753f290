"""Kill real processes with SIGKILL at chosen steps of key generation and signing, and restart them.

Each run must end in a signature, a finished key or a clear error at the client, and never reuse a nonce (see
`audit`). The in-memory tests crash every step of the state machines; these also cover the process, its SQLite
file, its sockets and its lock. `ASSENT_CRASH_MATRIX=full` uses every crash point of an honest run instead of a
selection.
"""

from __future__ import annotations

import os
import shutil
import signal
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from subprocess import TimeoutExpired

import pytest
from e2e.crash_cluster import DEATH_S, CrashCluster, audit, profiles
from e2e.crash_launcher import Moment
from worlds.waiting import PATIENCE_S

from assent.demo.local_cluster import CLIENT, COORDINATOR, Done
from cluster.errors import StateError

FULL = os.environ.get("ASSENT_CRASH_MATRIX") == "full"
SCHEMES = ["frost", "musig2"][: 1 + FULL]
"""Both schemes sign with the same messages and records; the in-memory tests crash every step of each."""

PER_CLUSTER = 7
"""Wallets per cluster: a node has 16 host keys, and a crash may use up two."""


@pytest.fixture
def scheme() -> str:
    """The default scheme of a test's wallets."""
    return "frost"


@pytest.fixture
def cluster(enrolled: Path, tmp_path: Path, scheme: str) -> Iterator[CrashCluster]:
    """A running cluster, which is stopped and audited after the test."""
    root = tmp_path / "c"
    shutil.copytree(enrolled, root)
    with CrashCluster(root, profiles(), kdf_memory_mib=19, scheme=scheme) as cluster:
        cluster.start(COORDINATOR, *cluster.nodes)
        yield cluster
    print(audit(cluster))


def record(kind: str, count: int = 1) -> tuple[Moment, Moment]:
    return Moment("record", kind, count, "before"), Moment("record", kind, count, "after")


def messages(kind: str, count: int = 1) -> tuple[Moment, ...]:
    return tuple(Moment("letter", kind, i, "after") for i in range(1, count + 1))


def groups(moments: Iterable[Moment]) -> list[tuple[Moment, ...]]:
    every = list(moments)
    return [tuple(every[i : i + PER_CLUSTER]) for i in range(0, len(every), PER_CLUSTER)]


def named(value: object) -> str:
    return "-".join(str(m).replace(" ", ".") for m in value[:1]) if isinstance(value, tuple) else str(value)


KEYGEN_OF_A_NODE = (
    *record("charter"),
    *record("charter-answer"),
    *messages("KEYGEN_CONSENT"),
    *messages("KEYGEN_MESSAGE1"),
    *record("keygen-second"),
    *messages("KEYGEN_MESSAGE2"),
    *record("wallet"),
    *record("copy-confirmed"),
    *messages("RECOVERY_ACK"),
    *record("wallet-complete"),
)
KEYGEN_OF_THE_COORDINATOR = (
    *record("charter"),
    *messages("KEYGEN_PROPOSE", 3),
    *messages("KEYGEN_START", 3),
    *record("keygen-started"),
    *messages("KEYGEN_COORDINATOR1", 3),
    *(moment for count in (1, 2, 3) for moment in record("keygen-second", count)),
    *messages("KEYGEN_CERTIFICATE", 3),
    *record("wallet-complete"),
    *messages("KEYGEN_FINAL", 4),
)
SOME_KEYGEN_OF_A_NODE = tuple(
    moment
    for moment in KEYGEN_OF_A_NODE
    if str(moment)
    in {
        "letter KEYGEN_MESSAGE1 1 after",
        "record keygen-second 1 after",
        "record wallet 1 before",
        "record copy-confirmed 1 after",
    }
)
SOME_KEYGEN_OF_THE_COORDINATOR = tuple(
    moment
    for moment in KEYGEN_OF_THE_COORDINATOR
    if str(moment)
    in {
        "letter KEYGEN_START 2 after",
        "letter KEYGEN_COORDINATOR1 1 after",
        "record keygen-second 3 before",
        "record wallet-complete 1 after",
    }
)
CEREMONY_ONLY = {
    "KEYGEN_MESSAGE1", "keygen-second", "KEYGEN_MESSAGE2", "KEYGEN_COORDINATOR1", "KEYGEN_CERTIFICATE"
}  # fmt: skip
"""The kinds of records and messages that only distributed key generation uses."""
SOME_MUSIG2_KEYGEN = {
    "letter KEYGEN_CONSENT 1 after",
    "record wallet 1 before",
    "letter KEYGEN_START 2 after",
    "record wallet-complete 1 after",
}


def keygen_moments() -> Iterator[tuple[str, str, tuple[Moment, ...]]]:
    """List the scheme, victim and crash points of each test cluster."""
    for name, every, some in (
        ("home", KEYGEN_OF_A_NODE, SOME_KEYGEN_OF_A_NODE),
        (COORDINATOR, KEYGEN_OF_THE_COORDINATOR, SOME_KEYGEN_OF_THE_COORDINATOR),
    ):
        yield from (("frost", name, group) for group in groups(every if FULL else some))
        plain = [moment for moment in every if moment.kind not in CEREMONY_ONLY]
        few = [moment for moment in plain if str(moment) in SOME_MUSIG2_KEYGEN]
        yield from (("musig2", name, group) for group in groups(plain if FULL else few))


LOST = "key generation failed (keygen-lost)"


@pytest.mark.parametrize(("scheme", "name", "moments"), list(keygen_moments()), ids=named)
def test_keygen_goes_on_after_a_kill(cluster: CrashCluster, name: str, moments: tuple[Moment, ...]) -> None:
    """Every party gets the key. If a node lost its secret state, the error is clear and a second try works."""
    for place, moment in enumerate(moments):
        started = time.monotonic()
        doomed = cluster.running[name]
        cluster.arm(name, moment)
        done = cluster.keygen(f"w{place}", 3)
        with suppress(TimeoutExpired):  # the last record may come after the client has gone
            doomed.wait(DEATH_S)
        assert not cluster.disarm(name), f"{name}: {moment} never came"
        cluster.revive()
        if done.code:
            assert done.code == 8 and LOST in done.talk, (moment, done)
            assert loses_its_secrets(name, moment), moment
            done = cluster.keygen(f"w{place}", 3)
            assert done.code == 0, (moment, done)
        wallet = f"w{place}"
        cluster.await_wallet(wallet, done.need()["descriptor"])
        sign(cluster, wallet, "proof")
        print(f"{name}: {moment}: {time.monotonic() - started:.1f} s")


def loses_its_secrets(name: str, moment: Moment) -> bool:
    """Return True if the crash falls between a node's first and second message, where key generation may fail."""
    return name != COORDINATOR and str(moment) in {
        "letter KEYGEN_MESSAGE1 1 after",
        "record keygen-second 1 before",
    }


SIGNING_OF_A_NODE = (
    Moment("call", "parse"),
    Moment("call", "judge"),
    *record("request"),
    *messages("VERDICT"),
    *messages("NONCES"),
    *record("signed"),
    *messages("PARTIAL_SIGNATURES"),
    *record("final"),
)
SIGNING_OF_THE_COORDINATOR = (
    *record("request"),
    *messages("STATUS"),
    *messages("PROPOSE", 2),
    *messages("ORDER", 2),
    *record("final"),
    *messages("FINAL", 3),
)
SIGNING_OF_THE_CLIENT = (*record("request"), *messages("REQUEST"), *record("final"))


def sign(cluster: CrashCluster, wallet: str, label: str, *deaths: tuple[str, Moment]) -> Done:
    psbt = cluster.payment(wallet, label)
    for name, moment in deaths:
        cluster.arm(name, moment)
    done = cluster.follow(cluster.begin_sign(wallet, psbt))
    assert done.code == 0, done
    cluster.verify(wallet, psbt, done)
    return done


SOME_SIGNING_OF_THE_COORDINATOR = {
    "record request 1 after",
    "letter PROPOSE 1 after",
    "letter ORDER 1 after",
    "record final 1 before",
    "record final 1 after",
}


@pytest.mark.parametrize("scheme", SCHEMES)
@pytest.mark.parametrize("away", ["offline", *([""] if FULL else [])], ids=["two", "three"][: 1 + FULL])
def test_signing_goes_on_after_a_kill(cluster: CrashCluster, away: str) -> None:
    """Runs one request for each crash point. With one node down, the killed party must come back and sign.

    With all three up, the victim is one of the previous signers, because only they are asked at first.
    """
    cluster.anchor("home")
    done = cluster.keygen("w", 2)
    cluster.await_wallet("w", done.need()["descriptor"])
    if away:
        cluster.stop(away, kill=True)
    plans = [("home", moment) for moment in SIGNING_OF_A_NODE] + [
        (COORDINATOR, moment) for moment in SIGNING_OF_THE_COORDINATOR
    ]
    if not FULL:
        plans = [
            (name, moment)
            for name, moment in plans
            if name != COORDINATOR or str(moment) in SOME_SIGNING_OF_THE_COORDINATOR
        ]
    for place, (name, moment) in enumerate(plans):
        started = time.monotonic()
        if away:
            reached = dies_signing(cluster, str(place), name, moment)
        else:  # after a failure all nodes are asked, and the two fastest sign
            labels = (f"{place}-{turn}" for turn in range(4))
            reached = any(dies_signing(cluster, one, asked(cluster, name, one), moment) for one in labels)
        print(f"{name}: {moment}: {time.monotonic() - started:.1f} s")
        assert reached, f"{name}: {moment} never came"


def asked(cluster, name, label):
    """Choose the victim: the coordinator, or a node that has just signed."""
    if name == COORDINATOR:
        return name

    def signed(node):
        return sum("signed" in event.get("record", ()) for event in cluster.events(node))

    before = {node: signed(node) for node in cluster.nodes}
    sign(cluster, "w", f"before-{label}")
    return next(node for node in cluster.nodes if signed(node) > before[node])


def dies_signing(cluster, label, name, moment):
    """Sign a payment with a crash planned, restart the victim, and return True if the crash happened."""
    doomed = cluster.running[name]
    sign(cluster, "w", label, (name, moment))
    deadline = time.monotonic() + 20  # the last record may come after the client has gone
    while cluster.plan(name).exists() and time.monotonic() < deadline:
        time.sleep(0.02)
    reached = not cluster.disarm(name)
    if reached:
        doomed.wait(PATIENCE_S)
    cluster.revive()
    return reached


BESIDES = {
    "boot", "clock", "clock-corrected", "hour", "HELLO", "NONCE_REQUEST", "CLOCK_ASK", "CLOCK_SAID", "CLOCK_RELAY",
    "HEARTBEAT", "BEATS", "HEAD_ASK", "HEAD_SAID", "HEAD_RELAY", "HELD_LIST", "HELD_ASK", "ACTIVITY", "OPEN_LIST",
    "HELD_WALLET", "peers-heard", "BOARD", "statement",
}  # fmt: skip
"""Kinds that occur at start-up, periodically or in a mere query, and are no steps of a request or of key generation."""


def every_kind_has_its_moment(cluster: CrashCluster) -> None:
    """Assert that the lists above cover every kind of record and message in an honest run."""
    for name, moments in {
        "home": (*KEYGEN_OF_A_NODE, *SIGNING_OF_A_NODE),
        COORDINATOR: (*KEYGEN_OF_THE_COORDINATOR, *SIGNING_OF_THE_COORDINATOR),
    }.items():
        known = {moment.kind for moment in moments} | {
            "judged",
            "wallet",
            "peer-head",
        }  # committed together with another record
        events = cluster.events(name)
        kinds = {event["letter"] for event in events if "letter" in event}
        kinds |= {kind for event in events for kind in event.get("record", ())}
        assert kinds - known <= BESIDES, (name, kinds - known - BESIDES)


@pytest.mark.parametrize("scheme", SCHEMES)
def test_a_client_that_is_killed_goes_on_with_the_same_request(
    cluster: CrashCluster,
) -> None:
    done = cluster.keygen("w", 2)
    cluster.await_wallet("w", done.need()["descriptor"])
    for place, moment in enumerate(SIGNING_OF_THE_CLIENT):
        psbt = cluster.payment("w", str(place))
        cluster.arm(CLIENT, moment)
        killed = cluster.follow_to_death(cluster.begin_sign("w", psbt))
        assert killed == -signal.SIGKILL, moment
        again = cluster.follow(cluster.begin_sign("w", psbt))
        cluster.verify("w", psbt, again)
    every_kind_has_its_moment(cluster)
    finals = Counter(str(kind) for event in cluster.events(COORDINATOR) for kind in event.get("record", ""))
    assert finals["final"] == len(SIGNING_OF_THE_CLIENT)


@pytest.mark.parametrize("name", ["home", COORDINATOR])
def test_a_kill_while_starting_is_only_a_later_start(cluster: CrashCluster, name: str) -> None:
    for moment in (*record("boot"), *messages("HELLO")):
        cluster.stop(name, kill=True)
        cluster.arm(name, moment)
        with suppress(StateError):  # it may die before or after it was ready
            cluster.start(name)
        assert cluster.running[name].wait(timeout=PATIENCE_S) == -signal.SIGKILL, moment
        cluster.revive()
    done = cluster.keygen("w", 3)
    cluster.await_wallet("w", done.need()["descriptor"])


def test_without_a_quorum_the_request_expires_and_says_so(cluster: CrashCluster) -> None:
    """Two of three nodes are killed on receiving the request. It fails clearly and is not signed later."""
    done = cluster.keygen("w", 2)
    cluster.await_wallet("w", done.need()["descriptor"])
    psbt = cluster.payment("w", "late")
    for name in ("phone", "offline"):
        cluster.arm(name, Moment("record", "request"))
    process = cluster.begin_sign("w", psbt, "--expires", "4s")
    done = cluster.finish(process)
    assert done.code == 6, done
    assert done.facts["error"]["code"] == "request-expired"
    assert set(cluster.revive()) == {"phone", "offline"}
    time.sleep(2)
    kinds = [
        kind for name in cluster.nodes for event in cluster.events(name) for kind in event.get("record", ())
    ]
    assert "signed" not in kinds
    sign(cluster, "w", "anew")


def test_without_a_member_the_proposal_expires_and_says_so(cluster: CrashCluster) -> None:
    cluster.stop("offline", kill=True)
    done = cluster.keygen("w", 2, "--expires", "4s")
    assert done.code == 4, done
    assert "(keygen-expired)" in done.talk
    cluster.start("offline")
    again = cluster.keygen("w", 2)
    cluster.await_wallet("w", again.need()["descriptor"])
