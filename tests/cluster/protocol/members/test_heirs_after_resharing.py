# tier: all
"""Recovery leaves after a change of nodes, once every disk is gone."""

import json

import pytest
from worlds.bitcoin_rules import core_accepts
from worlds.finalising import finalise
from worlds.nodes import OPEN
from worlds.outside import Outsiderly
from worlds.reshared import ResharedWorld
from worlds.seeded import SeededNodeWorld, datadir_in, recovered
from worlds.spends import STRANGER

from assent.cli.commands import run
from cluster.protocol.members.copies import open_backup
from cluster.protocol.members.nodes import Exit
from cluster.protocol.wallets.charter import LeafPlan
from curve import schnorr_sign, tweaked_secret
from taproot import (
    Coin,
    OutPoint,
    Payment,
    WalletKey,
    WalletPath,
    build_psbt,
    read_spend,
    signing_tasks,
)

BLOCKS = 1_000
POLICY = OPEN + "leaves: [alone, spare]\n"


def matured(wallet):
    """Return a PSBT that satisfies the leaves' timelock, and what it spends."""
    coin = Coin(OutPoint(b"\1" * 32, 0), 100_000, WalletPath(0, 0))
    psbt = build_psbt(
        wallet.public, coins=[coin], payments=[Payment(STRANGER, 99_000)], fee_sats=1_000, sequence=BLOCKS
    )
    return psbt, [(wallet.public.script(coin.path), 100_000)]


def test_an_heir_spends_alone_with_the_newest_backup(tmp_path, monkeypatch, capsys):
    heir = Outsiderly("heir")
    monkeypatch.setattr(ResharedWorld, "outsiders", (heir.entry(cosigns=False),))
    monkeypatch.setattr(ResharedWorld, "leaves", (LeafPlan("heirs", "pk", (3,), 1, older=BLOCKS),))
    world = ResharedWorld(tmp_path)
    psbt, spent = matured(world.wallet)
    backup, wallet = world.files["final"], open_backup(world.files["final"].read_bytes())[1]
    assert json.loads(backup.read_bytes())["descriptor"] == world.wallet.public.descriptor()
    leaf = wallet.routes["heirs"].leaf
    [task] = signing_tasks(psbt, read_spend(psbt, wallet.public, leaf=leaf), wallet.public, leaf)
    secret = tweaked_secret(heir.secret, WalletKey(heir.key).child(task.path)[1])
    final = finalise(psbt, wallet.public, [[schnorr_sign(secret, task.sighash, bytes(32))]], leaf=leaf)
    assert core_accepts(final.tx, spent)

    recovered(tmp_path, "client", "client", backup)
    assert run(["wallet", "show", "vault", "--datadir", str(datadir_in(tmp_path).root)]) == 0
    assert heir.entry().key in "".join(capsys.readouterr())


@pytest.mark.parametrize(("leaf", "signers"), [("alone", ("node2",)), ("spare", ("node0", "node2"))])
def test_recovered_nodes_sign_the_leaves_of_a_wallet_that_kept_its_members(tmp_path, leaf, signers):
    """The leaf `spare` has the key of the wallet `vault`, whose shares have changed since."""
    world = SeededNodeWorld(policy=POLICY)
    key = world.wallet.key.wallet_key.key.public_key
    world.leaves = (
        LeafPlan("alone", "pk", (2,), 1, older=BLOCKS),
        LeafPlan("spare", "frost", (), 0, BLOCKS, 0, world.wallet.wallet_id, key),
    )
    estate = world.make_wallet(1, "estate")
    world.stop("node1")
    edits = world.node_edits("node0", world.new_node("new1", replaces="node1"), node1=Exit.LOST)
    world.change_nodes(edits, POLICY, "node0", "node2")
    assert world.is_final("node0", world.wallet)
    (tmp_path / "estate").write_bytes(world.backup("node0", "estate"))

    for seat in world.seats:
        world.stop(seat)
    for seat, role in {"coord": "coordinator", "client": "client", **dict.fromkeys(signers, "node")}.items():
        (root := tmp_path / seat).mkdir(mode=0o700)
        recovered(root, role, seat, tmp_path / "estate")
        world.take_disk(seat, datadir_in(root))
        if role == "node":
            world.adopt(seat, POLICY)
    world.settle(20_000)
    psbt, spent = matured(estate)
    view = world.request(world.current(estate), psbt, leaf=leaf)
    assert world.run(lambda: view.final is not None, ms=40_000) and core_accepts(view.final.tx, spent)
