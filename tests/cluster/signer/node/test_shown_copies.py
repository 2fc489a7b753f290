"""A node confirms an owner's backup of a new wallet only if it matches that wallet exactly."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.outside import Outsiderly
from worlds.world import World

from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets.backup import backup_of, read_backup, write_backup
from cluster.protocol.wallets.charter import LeafPlan
from cluster.protocol.wallets.wallet import read_wallet
from cluster.signer.node.owner_commands import Answer, BackupShown, NothingToAnswer


def test_a_copy_with_another_charter_is_no_copy() -> None:
    """The recovery data of a FROST wallet does not name its leaves, and the addresses come from both."""
    world = World()
    charter = world.charter()
    world.propose(charter)
    subject = digest(encode(charter))

    def made() -> bool:
        plans = [world.node(name).plan(subject) for name in world.node_names]
        for name, plan in zip(world.node_names, plans, strict=True):
            if plan is not None and plan.stage == "proposed":
                world.answer(name, Answer(subject, True))
        return all(plan is not None and plan.stage == "made" for plan in plans)

    assert world.run(made)
    ours = world.node("node0").keygen.wallets[charter.wallet_id]
    heir = Outsiderly("somebody").entry(cosigns=False)
    other = replace(charter, outsiders=(heir,), leaves=(LeafPlan("later", "pk", (3,), 1, older=144),))
    changed = read_wallet(other, ours.recovery_data, {})
    _, shown = read_backup(write_backup(backup_of(encode(world.roster), changed, encode(other), ())))
    assert shown.recovery_data == ours.recovery_data
    assert shown.public.descriptor() != ours.public.descriptor()
    with pytest.raises(NothingToAnswer, match="does not match this wallet"):
        world.answer("node0", BackupShown(shown.wallet_id, shown.acknowledgement))
    world.answer("node0", BackupShown(ours.wallet_id, ours.acknowledgement))
    plan = world.node("node0").plan(subject)
    assert plan is not None
    assert plan.stage == "copied"
