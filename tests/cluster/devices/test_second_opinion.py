"""A client sends a request once one library has parsed the PSBT, but outputs nothing that the second one disputes."""

from __future__ import annotations

from pathlib import Path

import pytest
from worlds.homely import PASS, Home
from worlds.policed import FRIENDS
from worlds.spends import payment
from worlds.wire import Envelope
from worlds.world import World

from assent.cli.commands import run
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.machine.step import Step
from cluster.protocol.messages.codec import encode, header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.journal import (
    CharterRecord,
    ClosedRecord,
    RequestRecord,
    RosterRecord,
    WalletRecord,
)
from cluster.protocol.records.table import read
from cluster.protocol.requests import subject
from taproot import PsbtRefused


class SecondReader:
    """A second parser that counts its calls, and rejects every PSBT once `contradicts` is set."""

    def __init__(self) -> None:
        self.read = subject.signing_tasks
        self.readings = 0
        self.contradicts = False

    def __call__(self, *args):
        self.readings += 1
        if self.contradicts:
            raise PsbtRefused(
                "sighash-disagreement", "input 0", "two libraries differ on what is to be signed"
            )
        return self.read(*args)


@pytest.fixture
def second(monkeypatch: pytest.MonkeyPatch) -> SecondReader:
    reader = SecondReader()
    monkeypatch.setattr(subject, "signing_tasks", reader)
    return reader


def test_the_request_leaves_before_the_second_reading(second: SecondReader) -> None:
    world = World()
    view = world.request(wallet := world.make_wallet(), payment(wallet))
    assert second.readings == 0
    assert world.run(lambda: view.final is not None)
    assert second.readings > 0


def test_what_the_second_reading_contradicts_is_over(second: SecondReader) -> None:
    """This holds even though the nodes, which parsed it differently, have signed it."""
    finals = []

    def look(envelope: Envelope) -> list[Envelope]:
        is_end = envelope.addressee == "client" and header_of(envelope.letter).kind is Kind.FINAL
        finals.extend([envelope] if is_end else [])
        return [envelope]

    world = World()
    view = world.request(wallet := world.make_wallet(), payment(wallet))
    client = world.client
    receive = client.receive

    def receives(*args) -> Step:
        second.contradicts = True
        step = receive(*args)
        second.contradicts = False
        return step

    client.receive = receives  # type: ignore[method-assign]
    world.hook = look
    assert world.run(lambda: bool(finals))
    world.run(ms=5_000)
    assert (view.final, view.signed, view.parts) == (None, None, ())
    assert (view.state, view.codes, view.open) == ("closed", ("sighash-disagreement",), False)


def test_the_command_ends_as_if_it_had_been_read_twice_at_first(
    second: SecondReader,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    last_error,
) -> None:
    monkeypatch.chdir(tmp_path)
    home = Home.make(tmp_path, FRIENDS)
    [plan] = home.world.client.keygen.values()
    exact, datadir = encode(plan.charter), DataDir(tmp_path / "client", "regtest")
    with opened(datadir) as party:
        party.append_records(RosterRecord(1, encode(home.world.roster)))
        wallet = (CharterRecord(1, plan.request, exact), WalletRecord(1, exact, home.wallet.recovery_data))
        party.append_records(*wallet, wallet_id=home.wallet.wallet_id)
    Path("spend.psbt").write_bytes(payment(home.wallet))
    second.contradicts = True
    capsys.readouterr()
    assert (
        run(["sign", "spend.psbt", "--timeout", "1s", "--datadir", "client", *PASS]) == UsageError.exit_code
    )
    assert last_error() == "invalid-psbt"
    assert "spend.psbt: input 0: two libraries" in capsys.readouterr().err
    with opened(datadir) as party:
        asked, closed = [read(record) for record in party.records][-2:]
    assert isinstance(asked, RequestRecord)
    assert isinstance(closed, ClosedRecord)
    assert closed.code == "sighash-disagreement"
