"""The client that created the wallet is lost, and the roster's second client imports the wallet from its backup."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from assent._device.directory.roster import read_roster
from assent.cli.commands import run
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.backup import backup_of, write_backup
from cluster.protocol.wallets.charter import MUSIG2_SCHEME, Charter, CharterMember
from cluster.protocol.wallets.musig2 import SPEC, _descriptor
from cluster.protocol.wallets.wallet import read_wallet
from cluster.signer.node.vault import Vault


def test_a_client_that_did_not_make_the_wallet_takes_it_from_its_backup(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("pass").write_text("correct horse\n")
    Path("pass").chmod(0o600)
    parties = {"home": "node", "phone": "node", "coord": "coordinator", "laptop": "client", "spare": "client"}
    for name, role in parties.items():
        more = ["--listen", "tcp://127.0.0.1:7999"] if role == "coordinator" else []
        words = ["init", "--role", role, "--name", name, "--datadir", name, "--kdf-memory", "19", *more]
        assert run([*words, "--passphrase-file", "pass"]) == 0
    assert (
        run(["roster", "build", "--out", "roster.json", *(f"{name}/regtest/public.json" for name in parties)])
        == 0
    )
    assert run(["roster", "accept", "roster.json", "--yes", "--datadir", "spare"]) == 0
    # The result of a 2-of-2 key generation: a backup with every acknowledgement.
    roster = read_roster(Path("roster.json"))
    members = tuple(CharterMember(n.identity, n.host_pubkeys[0], n.signing_pubkeys[0]) for n in roster.nodes)
    charter = Charter(
        1, "regtest", roster.cluster_id, os.urandom(32), "vault", MUSIG2_SCHEME, SPEC, 0, 2, members
    )
    wallet = read_wallet(charter, _descriptor(charter, {}).encode(), {})
    acks = []
    for node in roster.nodes:
        keys = unseal_seed(DataDir(tmp_path / node.name, "regtest"), b"correct horse").keys("regtest")
        acks.append(Vault(keys.secrets, keys.sealing_key()).acknowledge(wallet, os.urandom(32)))
    assert wallet.acknowledged(acks)
    Path("vault.json").write_bytes(
        write_backup(backup_of(encode(roster), wallet, encode(charter), tuple(acks)))
    )
    capsys.readouterr()
    run(
        ["backup", "check", "vault.json", "--datadir", "spare"]
    )  # a client imports a backup only through this command
    assert run(["address", "--datadir", "spare"]) == 0, capsys.readouterr().err
