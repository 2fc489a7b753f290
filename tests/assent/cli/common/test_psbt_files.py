# tier: quick
"""A PSBT is read in every common encoding, and results are written in the same encoding."""

from __future__ import annotations

import base64
import json
import time
from collections.abc import Callable
from pathlib import Path

import pytest
from signers.lone_signer import LoneSigner
from worlds.homely import PASS, Home
from worlds.spends import STRANGER

from assent.cli.commands import run
from assent.cli.common.psbt_files import PsbtFile
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import (
    CharterRecord,
    FinalRecord,
    RequestRecord,
    RosterRecord,
    WalletComplete,
    WalletRecord,
)
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt, without_previous

SIGNER = LoneSigner("psbt files")
PSBT = without_previous(
    build_psbt(SIGNER.wallet, coins=SIGNER.coins(2), payments=[Payment(STRANGER, 190_000)], fee_sats=10_001)
)
TEXT = base64.b64encode(PSBT).decode()
FORMS: dict[str, tuple[bytes, str]] = {
    "binary": (PSBT, "binary"),
    "base64": (TEXT.encode(), "base64"),
    "hex": (PSBT.hex().encode(), "hex"),
    "hex in capitals": (PSBT.hex().upper().encode(), "hex"),
    "in lines": ("\r\n".join(TEXT[i : i + 64] for i in range(0, len(TEXT), 64)).encode(), "base64"),
    "a mark": (TEXT.encode("utf-8-sig"), "base64"),
    "quotes": (f'"{TEXT}"\n'.encode(), "base64"),
    "mail": ("".join(f"> {TEXT[i : i + 70]}\n" for i in range(0, len(TEXT), 70)).encode(), "base64"),
    "without padding": (TEXT.rstrip("=").encode(), "base64"),
    "walletcreatefundedpsbt": (
        json.dumps({"psbt": TEXT, "fee": 1.43e-06, "changepos": 1}, indent=2).encode(),
        "base64",
    ),
    "walletprocesspsbt in PowerShell": (
        json.dumps({"psbt": TEXT, "complete": False}).encode("utf-8-sig"),
        "base64",
    ),
}


@pytest.mark.parametrize("name", FORMS)
def test_a_psbt_is_read_as_it_was_saved(name: str, tmp_path: Path) -> None:
    data, form = FORMS[name]
    (tmp_path / "pay.psbt").write_bytes(data)
    brought = PsbtFile.read(tmp_path / "pay.psbt")
    assert (brought.psbt, brought.form) == (PSBT, form)
    brought.write(tmp_path / "again.psbt", PSBT)
    assert PsbtFile.read(tmp_path / "again.psbt").psbt == PSBT


@pytest.mark.parametrize(
    ("data", "said"),
    [
        (b"", "this is not a PSBT"),
        (b"hello", "this is not a PSBT"),
        (b'{"hex": "0200", "complete": true}', "JSON without a PSBT"),
        (b"{" * 9_000, "JSON without a PSBT"),
        (TEXT[:40].encode(), "ends in the middle"),
        (PSBT + b"\x00", "bytes follow the end of the PSBT"),
    ],
    ids=["nothing", "a text", "another JSON", "no JSON", "half", "more"],
)
def test_what_is_none_is_named(
    data: bytes, said: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], last_error
) -> None:
    (tmp_path / "pay.psbt").write_bytes(data)
    assert run(["psbt", "show", str(tmp_path / "pay.psbt")]) == 2
    assert last_error() == "invalid-psbt"
    assert said in capsys.readouterr().err


def test_a_psbt_is_shown_without_a_data_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path / "none"))
    (tmp_path / "pay.psbt").write_bytes(PSBT)
    for network, begins, said in (([], "bc1p", "mainnet"), (["--network", "signet"], "tb1p", "")):
        assert run(["psbt", "show", str(tmp_path / "pay.psbt"), "--json", *network]) == 0
        out, err = capsys.readouterr()
        assert json.loads(out)["outputs"][0]["address"].startswith(begins)
        assert said in err
        assert bool(said) == bool(err)
    assert run(["psbt", "show", str(tmp_path / "pay.psbt"), "--datadir", str(tmp_path / "named")]) == 3


POLICY = """\
schema: 1
name: home
network: regtest
limits: {amount: {sent: unlimited}, velocity: unlimited, fee: {max: unlimited, max_share: unlimited}}
tiers: [{name: all, when: {pays_only: anyone}, then: approve}]
"""


@pytest.fixture
def signed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., int]:
    """Set up a client whose `pay.psbt` was signed, and return a function that requests it again."""
    monkeypatch.chdir(tmp_path)
    made = Home.make(tmp_path, POLICY)
    world, wallet, now_ms = made.world, made.wallet, time.time_ns() // 1_000_000
    coin = Coin(OutPoint(b"\x07" * 32, 0), 100_000, WalletPath(0, 0))
    psbt = build_psbt(wallet.public, coins=[coin], payments=[Payment(STRANGER, 99_000)], fee_sats=1_000)
    paid = world.request(wallet, psbt)
    assert world.run(lambda: paid.signed is not None and paid.final is not None)
    assert paid.signed is not None
    assert paid.final is not None
    [view] = world.client.keygen.values()
    charter, signatures = encode(view.charter), (paid.signed.signatures, paid.signed.signers)
    final = FinalRecord(
        now_ms, paid.subject.request_id, *signatures, paid.final.tx, *paid.subject.next_indexes
    )
    with opened(DataDir(tmp_path / "client", "regtest")) as party:
        party.append_records(RosterRecord(now_ms, encode(world.roster)))
        party.append_records(
            CharterRecord(now_ms, view.request, charter), WalletRecord(now_ms, charter, wallet.recovery_data),
            WalletComplete(now_ms, view.acks), RequestRecord(now_ms, paid.request), final, wallet_id=wallet.wallet_id,
        )  # fmt: skip
    Path("pay.psbt").write_bytes(psbt)
    return lambda *more: run(["sign", "pay.psbt", "--datadir", "client", *PASS, *more])


def test_what_was_signed_is_given_again_and_said_where(
    signed: Callable[..., int], capsys: pytest.CaptureFixture[str], last_error
) -> None:
    capsys.readouterr()
    for _ in range(3):
        assert signed() == 0
        out, err = capsys.readouterr()
        assert out == "pay.signed.psbt\n"
        assert "signed PSBT: pay.signed.psbt" in err
    Path("pay.signed.psbt").write_bytes(b"something else")
    assert signed() == 2
    assert last_error() == "file-exists"
    assert "pay.signed.psbt" in capsys.readouterr().err
    assert Path("pay.signed.psbt").read_bytes() == b"something else"
    assert signed("--out", "other.psbt") == 0


def test_a_descriptor_is_verified_as_another_program_saved_it(
    signed: Callable[..., int], capsys: pytest.CaptureFixture[str]
) -> None:
    capsys.readouterr()
    assert run(["wallet", "show", "--format", "core", "--datadir", "client"]) == 0
    receive, change = capsys.readouterr().out.split()
    listed = [{"desc": one, "active": True, "internal": one == change} for one in (change, receive)]
    core = json.dumps({"wallet_name": "watch", "descriptors": listed}, indent=2)
    sparrow = (
        f"# Receive descriptor (Bitcoin Core):\n{receive}\n\n# Change descriptor (Bitcoin Core):\n{change}\n"
    )
    for text in (core, sparrow):
        for encoding in ("utf-8", "utf-8-sig"):
            Path("saved.txt").write_bytes(text.encode(encoding))
            assert run(["wallet", "verify", "saved.txt", "--datadir", "client"]) == 0
            assert capsys.readouterr().out.startswith("saved.txt: wallet ")
    assert run(["wallet", "verify", "saved.txt", "--wallet", "vault", "--datadir", "client"]) == 0
    assert capsys.readouterr().out.startswith("saved.txt: wallet vault")
    Path("saved.txt").write_text(sparrow.replace(receive, change))
    assert run(["wallet", "verify", "saved.txt", "--datadir", "client"]) == 4
