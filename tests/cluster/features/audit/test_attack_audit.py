"""A malicious party cannot write data that crashes an audit or hides a breach from it."""

from __future__ import annotations

import contextlib
import shutil
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from simulator.seeds import run_in
from worlds.audits import SEED, audited, files, rewritten
from worlds.misdeeds import unknown_nonce
from worlds.policed import PolicedWorld
from worlds.spends import RESCUE, sweep
from worlds.values import replace as changed
from worlds.world import TestIdentity
from worlds.wrong_clocks import WrongClocks

from assent._device.auditing.audit import load_record_log, load_transcript
from assent.cli.commands import run
from cluster.devices.client_views import SigningView
from cluster.features.audit.budgets.spending import every_budget
from cluster.features.audit.messages import Messages
from cluster.features.audit.record_logs import ChainFile, Entry, RecordLog
from cluster.features.audit.report import Result
from cluster.features.audit.run import Run, SpokenFile
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.messages.codec import (
    BadMessage,
    MessageSigner,
    decode,
    encode,
    open_inner,
    open_message,
    seal_message,
)
from cluster.protocol.messages.kinds import (
    NO_ID,
    PROTOCOL_VERSION,
    Hello,
    Kind,
    Order,
    OrderEntry,
    SignedMessage,
)
from cluster.protocol.messages.spending.drills import DrillNonces, DrillOrder
from cluster.protocol.messages.transcripts import Frame, frame_bytes, read_transcript
from cluster.protocol.records.journal import AnswerRecord, RosterRecord
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.signer.drills import DrillSigned
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.drills import challenge, round_id
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.policy_judge import PolicyJudge

COORD, EVIL = TestIdentity("coord"), TestIdentity("node0")
HOUR_MS = 3_600_000
POLICY = """\
schema: 1
name: audited
network: regtest
limits:
  amount: {sent: unlimited}
  fee: {max_share: unlimited}
  velocity:
    - {window: 24h, sum: 600_000sat}
tiers:
  - {name: all, when: {pays_only: anyone}, then: approve}
"""
RULE = f'rescue: {{to: "script:{RESCUE.hex()}", fee: 20_000sat}}\n'


@pytest.fixture(scope="module")
def good(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("run")
    run_in(SEED, place, lies=False)
    return place


@pytest.fixture
def place(good: Path, tmp_path: Path) -> Path:
    shutil.copytree(good, tmp_path / "run")
    return tmp_path / "run"


def heard(place: Path, kind: Kind) -> list[Frame]:
    frames = [
        f for file in sorted(place.glob("*.transcript")) for f in read_transcript(file.read_bytes()).frames
    ]
    whole = []
    for frame in frames:
        with contextlib.suppress(BadMessage):  # the simulated network corrupts some messages
            if open_message(frame.letter, frame.signature, COORD.public).header.kind is kind:
                whole.append(frame)
    return whole


def told(place: Path, frame: Frame, signed: SignedMessage) -> None:
    """Append one message to a party's transcript."""
    file = next(place.glob("*.transcript"))
    more = replace(frame, letter=signed.letter, signature=signed.signature)
    file.write_bytes(file.read_bytes() + frame_bytes(more))


def test_messages_within_messages_are_not_followed_without_end() -> None:
    """Each nested message would be parsed, verified and hashed again at every level, at seven seconds per megabyte."""
    world = PolicedWorld("")
    message_signer = MessageSigner(world.seats["coord"].identity, world.roster.cluster_id, b"evil" * 4)
    hello = Hello(PROTOCOL_VERSION, (), NO_ID, 0, NO_ID, 0, ())
    inner = message_signer.send(Kind.HELLO, NO_ID, hello, expires_at_ms=1)
    for _ in range(20):
        order = Order((OrderEntry(inner, SignedMessage(b"", bytes(64))),))
        inner = message_signer.send(Kind.ORDER, NO_ID, order, expires_at_ms=1)
    messages = Messages(world.roster)
    messages.take(inner, "here")
    assert (len(messages.orders), messages.worthless, messages.heads) == (1, 1, [])


def test_nobodys_transcript_says_when_another_spoke_last() -> None:
    world = PolicedWorld("")
    coordinator, node = (world.seats[name].identity for name in ("coord", "node0"))
    message_signer = MessageSigner(coordinator, world.roster.cluster_id, b"boot" * 4)
    hello = Hello(PROTOCOL_VERSION, (), NO_ID, 0, NO_ID, 5_000, ())
    said = message_signer.send(Kind.HELLO, node.public, hello, expires_at_ms=1)
    frame = Frame(9_000_000, False, coordinator.public, node.public, said.letter, said.signature)
    messages = Messages(world.roster)
    messages.receive("an evil node's", [frame, replace(frame, at_ms=1)])
    assert messages.clocks_ms == {(coordinator.public, b"boot" * 4): {0: 5_000}}


def test_nobody_brings_a_roster_of_their_own(
    place: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    def newer(records: list[Record]) -> list[Record]:
        kept = next(body for body in map(read, records) if isinstance(body, RosterRecord))
        roster = decode(kept.roster, Roster)
        without = replace(roster, epoch=roster.epoch + 1, nodes=roster.nodes[:1])
        return [*records, note(replace(kept, roster=encode(without)), NO_WALLET)]

    rewritten(place, "node0", newer)
    assert run(["audit", *files(place)]) == 3
    assert last_error() == "audit-unreadable"
    assert "different rosters" in capsys.readouterr().err


def test_a_nonce_of_a_drill_under_the_record_of_another(
    place: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The signing order that it cites is real, but it signed something else."""
    world = PolicedWorld("")
    wallets = Run.of(*parts(place), profile_of_texts).wallets
    frame = heard(place, Kind.DRILL_ORDER)[0]
    message = open_message(frame.letter, frame.signature, frame.sender)
    order, header = message.body, message.header
    assert isinstance(order, DrillOrder)
    other = unknown_nonce(world)
    messages = [open_inner(signed, Kind.DRILL_NONCES) for signed in order.signers]
    forged = tuple(
        seal_message(one.header, replace(one.body, pubnonces=(other,)), EVIL)
        if one.header.sender == EVIL.public
        else one.signed
        for one in messages
    )
    told(place, frame, seal_message(header, DrillOrder(order.round, forged), COORD))
    wallet = wallets[header.wallet_id]
    signers = [
        Signer(wallet.charter.participant(one.header.sender) or 0, nonces.pubnonces)
        for one in (open_inner(signed, Kind.DRILL_NONCES) for signed in forged)
        if isinstance(nonces := one.body, DrillNonces)
    ]
    task = challenge(wallet, header.request_id, order.round)
    session_id = wallet.session_id(round_id(header.request_id, order.round), signers, (task,))

    def lied(records: list[Record]) -> list[Record]:
        at, kept = next(
            (i, body)
            for i, body in enumerate(map(read, records))
            if isinstance(body, DrillSigned)
            and (body.drill_id, body.round) == (header.request_id, order.round)
        )
        lie = replace(kept, session_id=session_id, pubnonces=(other,))
        return [*records[:at], note(lie, records[at].wallet_id), *records[at + 1 :]]

    rewritten(place, "node0", lied)
    code, outcomes, said = audited(files(place), capsys)
    assert (code, outcomes["N3"]) == (8, "violated"), said
    assert "a drill record does not match its signing order" in said


def parts(place: Path) -> tuple[list[ChainFile], list[SpokenFile]]:
    chains = [load_record_log(file) for file in sorted(place.glob("*.sqlite3"))]
    return chains, [load_transcript(file) for file in sorted(place.glob("*.transcript"))]


# What counts as a rescue.


def budgets(world: PolicedWorld, wallet: Wallet) -> Result:
    """Return the result of audit rule N4 for the databases of this world's nodes."""
    chains = []
    for name in world.node_names:
        entries = tuple(Entry(i, r.wallet_id, read(r)) for i, r in enumerate(world.seats[name].disk))
        public = world.seats[name].identity.public
        chains.append(RecordLog(ChainFile(name, ()), public, name, "node", entries, {}, ()))
    whole = {wallet.wallet_id: changed(wallet, acked=frozenset(range(wallet.charter.n)))}
    found = Run(world.roster, tuple(chains), Messages(world.roster), whole, 1, profile_of_texts)
    found._note_requests()
    return every_budget(found)


def sent(world: PolicedWorld, wallet: Wallet, *labels: str) -> list[SigningView]:
    """Return what is spent when a bug makes the judges count nothing against their budgets."""
    with patch.object(PolicyJudge, "book"):
        views = [world.request(wallet, sweep(wallet, RESCUE, label=label)) for label in labels]
        assert world.run(lambda: all(view.final is not None for view in views))
    return views


def test_an_unapproved_spend_to_the_rescue_address_counts() -> None:
    world = PolicedWorld(POLICY + RULE)
    wallet = world.make_wallet()
    sent(world, wallet, "one")
    assert budgets(world, wallet).outcome == "holds"
    sent(world, wallet, "two")
    assert budgets(world, wallet).outcome == "violated"


def test_one_nodes_word_makes_no_rescue_of_what_the_wallet_spent() -> None:
    world = PolicedWorld("")
    for name in world.node_names:
        world.adopt(name, POLICY + RULE if name == "node0" else POLICY)
    wallet = world.make_wallet()
    world.stop("node2")
    views = sent(world, wallet, *"abcd")
    yes = [AnswerRecord(0, v.subject.request_id, v.subject.spend_id, True, 0, False) for v in views]
    disk = world.seats["node0"].disk
    disk[:] = [note(one, wallet.wallet_id) for one in yes] + disk
    said = [finding.text for finding in budgets(world, wallet).findings]
    assert any("its nodes together exceeded" in text for text in said), said


# A clock that was wrong when a node first started.


def test_a_node_whose_clock_was_ahead_keeps_its_budget_by_the_days_of_everybody() -> None:
    """The node's time base is half a day off, so one payment falls before midnight and one after it."""
    world = WrongClocks(
        POLICY.replace("window: 24h, sum: 600_000sat", "window: day, zone: UTC, count: 2"), node0=HOUR_MS * 12
    )
    world.run(ms=20_000)
    world.wrong_ms.clear()
    wallet = world.make_wallet()
    world.run(ms=60_000)
    world.stop("node2")
    for label, hours in (("at eleven", 15), ("at one", 2)):
        world.advance(hours * HOUR_MS)
        world.run(ms=60_000)
        view = world.request(wallet, sweep(wallet, RESCUE, label=label))
        assert world.run(lambda: view.final is not None), label  # noqa: B023
    result = budgets(world, wallet)
    assert (result.outcome, result.findings) == ("holds", [])
