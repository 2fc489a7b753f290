"""Runs key generation for a new wallet on a phone that has just been paired with the other devices."""

from __future__ import annotations

from cluster.admin.control.requests import ConfirmCopy, GetBackup
from cluster.features.pairing.protocol.keygen import (
    Approve,
    ConfirmBackup,
    Finish,
    Keygen,
    NodeView,
    Wait,
    first_address,
)
from cluster.features.pairing.protocol.plan import CheckedPlan
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.node import PhoneNode
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.states import Stage
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["BACKUP", "generate_key"]

BACKUP = "backup/"
"""The storage key prefix for a wallet's backup. The wallet's name follows it."""

POLL_MS = 100


async def generate_key(
    node: PhoneNode, plan: CheckedPlan, journal: Journal, world: PhoneHost
) -> dict[str, object]:
    """Generate the new wallet's key with the other nodes. Return the wallet's name, first address and backup.

    Unlock the node's seed first. Errors are those of `Keygen.step`. After a timeout (Waiting), call again to
    resume.
    """
    keygen = Keygen(plan)
    while True:
        now = world.now()
        match keygen.step(_view(node, now.wall_ms), now.monotonic_ms):
            case Wait(awaited, is_new):
                if is_new:
                    world.tell("progress", {"what": awaited.name.lower()})
                await world.pause(POLL_MS)
            case Approve(subject):
                await node.approve_wallet(subject)
            case ConfirmBackup():
                wallet = await _store_backup(node, keygen, journal)
                await node.call(ConfirmCopy(wallet.wallet_id, wallet.acknowledgement))
            case Finish():
                wallet = await _store_backup(node, keygen, journal)
                backup = journal.things[BACKUP + keygen.wallet_name].decode()
                return {"wallet": keygen.wallet_name, "address": first_address(wallet), "backup": backup}


def _view(node: PhoneNode, wall_ms: int) -> NodeView:
    plans = node.node.keygen.plans
    return NodeView(
        proposed=frozenset(
            subject
            for subject, plan in plans.items()
            if plan.stage is Stage.PROPOSED and plan.expires_at_ms >= wall_ms
        ),
        stages={subject: plan.stage for subject, plan in plans.items()},
        failure_codes={subject: plan.code for subject, plan in plans.items()},
    )


async def _store_backup(node: PhoneNode, keygen: Keygen, journal: Journal) -> Wallet:
    """Store the wallet's backup, and return the wallet as read back from the phone's storage."""
    key = BACKUP + keygen.wallet_name
    backup = await node.call(GetBackup(keygen.wallet_name))
    await journal.commit(things={key: backup.file.encode()})
    return keygen.check_backup(open_backup(journal.things[key])[1])
