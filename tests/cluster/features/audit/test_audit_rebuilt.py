"""The audit of a rebuilt coordinator excuses the records that were lost, and nothing else."""

from __future__ import annotations

import re
import shutil
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace
from simulator.losses import Losses
from simulator.seeds import run_in
from worlds.audits import Edit, audited, datadirs, files, rewritten
from worlds.tampering import TAMPERED, without
from worlds.world import TestIdentity

from cluster.features.audit.ends import _Written
from cluster.io.storage.reading import read_chain
from cluster.protocol.messages.codec import MessageSigner, header_of, open_message, seal_message
from cluster.protocol.messages.kinds import Final, Kind, NodeStatus, SignedMessage, Status
from cluster.protocol.messages.transcripts import Frame, frame_bytes, read_transcript
from cluster.protocol.records.journal import FinalRecord, RequestRecord
from cluster.protocol.records.log import Record
from cluster.protocol.records.signer.clocks import BootRecord, RecoveredRecord
from cluster.protocol.records.table import note, read

COORD = TestIdentity("coord")
SEED, LOST_IN_TURN = 3, 11
OPEN_WHEN_LOST = (12, 25)
"""Random seeds with requests open at the disk failure. They end after the restart, or are never recorded as expired."""
REBUILT_TEXT = "coord: its database was lost and rebuilt"


def lived(place: Path, *, found: bool, seed: int = SEED) -> None:
    """Return a run in which the coordinator lost its disk, and possibly got it back."""

    def lose(losses: Losses) -> None:
        losses.lose_coordinator("coord", found=found, transcript=True)

    turns = patch.object(Losses, "turns", lambda *_: frozenset({LOST_IN_TURN}))
    with turns, patch.object(Losses, "strike", lose):
        outcome = run_in(seed, place, lies=False)
    assert outcome.finals > 8
    assert outcome.faulty == ""


@pytest.fixture(scope="module")
def rebuilt(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("rebuilt")
    lived(place, found=False)
    return place


@pytest.fixture
def place(rebuilt: Path, tmp_path: Path) -> Path:
    shutil.copytree(rebuilt, tmp_path / "run")
    return tmp_path / "run"


def records_of(place: Path, name: str) -> list[Record]:
    return [row.record for row in read_chain(place / f"{name}.sqlite3").rows]


def test_an_honest_recovery_is_not_proven_and_no_violation(
    rebuilt: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    code, outcomes, said = audited(files(rebuilt), capsys)
    assert code == 3, said
    assert outcomes == {
        "N1": outcomes["N1"],
        **dict.fromkeys(("N2", "N3", "N4", "N6"), "holds"),
        "N5": "not proven",
    }
    assert outcomes["N1"] in {"holds", "not proven"}
    assert said.count(REBUILT_TEXT) == 1
    assert "(coord" not in said.partition(REBUILT_TEXT)[0]


@pytest.mark.parametrize("seed", [SEED, *OPEN_WHEN_LOST])
def test_with_the_old_disk_everything_is_proven(
    seed: int, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    lived(tmp_path, found=True, seed=seed)
    code, outcomes, said = audited(files(tmp_path), capsys)
    assert (code, set(outcomes.values())) == (0, {"holds"}), said
    assert "before and after a rebuild" in said
    assert REBUILT_TEXT in said


def test_nothing_is_forgiven_to_nodes(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    for what, (rule, name, edit) in TAMPERED.items():
        if name == "coord":
            continue
        kept = records_of(place, name)
        rewritten(place, name, edit)
        code, outcomes, said = audited(files(place), capsys)
        assert (code, outcomes[rule], outcomes["N5"]) == (8, "violated", "violated"), what
        assert f'"party": "{name}"' in said
        rewritten(place, name, lambda _, kept=kept: kept)  # type: ignore[misc]


@pytest.mark.parametrize("kind", [FinalRecord, RequestRecord])
def test_what_it_told_since_must_stand_in_its_records(
    kind: type[FinalRecord | RequestRecord], place: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    rewritten(place, "coord", without(kind))
    code, outcomes, said = audited(files(place), capsys)
    assert (code, outcomes["N1"], outcomes["N5"]) == (8, "violated", "violated")
    assert '"party": "coord"' in said


def test_who_does_not_say_that_it_was_rebuilt_is_accused(
    place: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    rewritten(place, "coord", without(RecoveredRecord))
    code, outcomes, said = audited(files(place), capsys)
    assert (code, outcomes["N5"]) == (8, "violated")
    assert REBUILT_TEXT not in said


def after(kind: type[BootRecord] | None) -> Edit:
    """Insert a claim that the record log was rebuilt, at its beginning or after its first start."""

    def edit(records: list[Record]) -> list[Record]:
        claim = note(RecoveredRecord(read(records[0]).at_ms, confirmed=False))
        at = 1 if kind is None else next(i for i, r in enumerate(records) if isinstance(read(r), kind)) + 1
        return [*records[:at], claim, *records[at:]]

    return edit


@pytest.mark.parametrize("where", [None, BootRecord])
@pytest.mark.parametrize("name", ["coord", "node0"])
def test_a_claim_to_be_rebuilt_explains_nothing_that_is_still_there(
    where: type[BootRecord] | None, name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run_in(SEED, tmp_path, lies=False)
    rewritten(tmp_path, name, after(where))
    code, outcomes, said = audited(files(tmp_path), capsys)
    assert (code, outcomes["N5"]) == (8, "violated")
    assert f'"party": "{name}"' in said


@pytest.mark.parametrize("name", ["coord", "node0"])
def test_who_throws_everything_away_and_claims_to_be_rebuilt_is_never_cleared(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    run_in(SEED, tmp_path, lies=False)
    rewritten(tmp_path, name, lambda records: after(None)(records[:1]))
    code, outcomes, said = audited([*datadirs(tmp_path), *files(tmp_path, ".transcript")], capsys)
    assert (code, outcomes["N5"]) == (3, "not proven"), said
    if name == "coord":
        assert "is dated after the rebuild" in said  # it kept running after the loss that it claims
    else:
        assert set(outcomes.values()) == {"not proven"}


def final_before_the_loss(place: Path, by: str) -> Frame:
    """Return the first final result that the coordinator sent this machine before it lost its records."""
    boots = {body.boot_id for body in map(read, records_of(place, "coord")) if isinstance(body, BootRecord)}
    for frame in read_transcript((place / f"{by}.transcript").read_bytes()).frames:
        header = header_of(frame.letter)
        if (header.kind, frame.sender) == (Kind.FINAL, COORD.public) and header.boot_id not in boots:
            return frame
    raise AssertionError("nothing ended before the loss")


def test_a_lie_needs_no_records(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """An invalid transaction is never a valid result, whatever was lost since."""
    frame, file = final_before_the_loss(place, "node0"), place / "node0.transcript"
    message = open_message(frame.letter, frame.signature, COORD.public)
    assert isinstance(message.body, Final)
    body = replace(message.body, transaction=b"?" + message.body.transaction)
    lie = seal_message(message.header, body, COORD)
    more = frame_bytes(replace(frame, letter=lie.letter, signature=lie.signature))
    file.write_bytes(file.read_bytes() + more)
    code, outcomes, said = audited(files(place), capsys)
    assert (code, outcomes["N1"]) == (8, "violated")
    assert "announced a final transaction that is not in its record log" in said


def test_an_end_that_no_database_holds_is_named(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The nodes' databases show the outcome of the lost requests. Without them, the outcome is unproven."""
    request_id = header_of(final_before_the_loss(place, "node0").letter).request_id
    shown = unseen(audited(files(place), capsys)[2])
    for name in ("node0", "node1", "node2"):
        rewritten(place, name, lambda records: [r for r in records if not is_final_of(r, request_id)])
    assert unseen(audited(files(place), capsys)[2]) == shown + 1


def test_a_clients_question_about_wallets_is_no_request() -> None:
    """It has its own id, which appears in no record."""
    message_signer = MessageSigner(COORD, bytes(32), bytes(16))
    held = SignedMessage(b"what a node holds", bytes(64))

    def told(state: str, heard: SignedMessage | None) -> str:
        nodes = (NodeStatus(bytes(32), "online", None, heard=heard),)
        said = message_signer.send(
            Kind.STATUS, bytes(32), Status(state, (), nodes), request_id=b"q" * 32, expires_at_ms=1
        )
        return _Written.of([]).lacks(open_message(said.letter, said.signature, COORD.public))

    assert told("running", held) == ""
    assert "running, but the request is not in its record log" in told(
        "running", None
    )  # a wallet that nobody proposed
    assert "signing, but the request is not in its record log" in told("signing", held)


def is_final_of(record: Record, request_id: bytes) -> bool:
    body = read(record)
    return isinstance(body, FinalRecord) and body.request_id == request_id


def unseen(said: str) -> int:
    found = re.search(
        r"coord: (\d+) requests were acknowledged or completed before its database was lost", said
    )
    return int(found[1]) if found else 0
