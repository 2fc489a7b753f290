# tier: all
"""A proof in a client's log is no payment for any reader, and a channel wallet makes none."""

from __future__ import annotations

import io

from money.test_channels_shown import with_channel_wallet
from worlds.message_proofs import prove, request_proof
from worlds.standbys import Computers

import assent
from assent.cli.commands import run
from cluster.process.party import opened
from taproot import WalletPath

PATH = WalletPath(0, 0)


def test_a_standby_takes_over_a_proof_and_pays_without_a_hold(tmp_path, monkeypatch, capsys):
    computers = Computers(tmp_path, monkeypatch, capsys)
    world, wallet = computers.home.world, computers.home.wallet
    computers.pocket.earn(100_000)
    before = len(world.seats["client"].disk)
    prove(world, wallet, "signed", [PATH])
    request_proof(world, wallet, "waiting", [PATH])
    with opened(computers.client("client"), "client") as party:
        party.append(world.seats["client"].disk[before:])
    computers.pocket.forget_requests()
    words = ("prove", wallet.public.address(PATH), "--message", "signed")
    signed = computers("client", *words)
    computers.with_standby().take_over("office")
    assert computers("office", *words) == signed
    assert (computers.hold("office"), computers.unsettled("office")) == (None, [])
    with assent.Wallet.open(computers.root / "office", passphrase="correct horse") as office:
        books = io.StringIO()
        office.export(books)
        assert (office.payments(), len(office.history()), office.balance().available_sats) == ((), 1, 100_000)
        assert len(books.getvalue().splitlines()) == 2
        assert all(event.payment is None for event in office.watch(follow=False))
    computers.pay("office", "first")
    assert run([*words, "--datadir", "client", "--passphrase-file", "pass"]) != 0


def test_a_channel_wallet_proves_nothing(tmp_path, monkeypatch, capsys):
    with with_channel_wallet():
        computers = Computers(tmp_path, monkeypatch, capsys)
    address = computers.home.channel_wallet.public.address(PATH)
    for words in ((address,), ("--reserves", "--wallet", "channels", "--out", "proof.json")):
        computers("client", "prove", *words, "--message", "x", fails="proof-channel-wallet")
