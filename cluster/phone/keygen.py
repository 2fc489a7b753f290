"""What follows by itself once all owners agreed: the phone's yes to the key, and a copy of the backup read again."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from cluster.errors import StateError, Waiting
from cluster.joining.plan import Read
from cluster.node.owner_commands import Answer, CopyShown
from cluster.node.plans import Plan, Stage
from cluster.phone.node import PhoneNode
from cluster.phone.world import Journal, World
from cluster.wallets.backup import read_backup
from taproot import RECEIVE, WalletPath

__all__ = ["BACKUP", "made"]

BACKUP = "backup/"
"""Before a wallet's name: where its backup lies in the journal."""

PATIENCE_MS = 600_000
LOOK_MS = 100

_MADE = frozenset({Stage.MADE, Stage.COPIED, Stage.COMPLETE})


async def made(node: PhoneNode, read: Read, journal: Journal, world: World) -> dict[str, object]:
    """Have the wallet that the words covered made; its first address, and its backup. The node's share is lent.

    Raises:
        Waiting: another device did not do its part yet; the same act goes on.
    """

    def plan() -> Plan | None:
        return node.node.plan(read.wallet)

    async def until(done: Callable[[Plan], bool], what: str) -> Plan:
        end_ms = world.now().monotonic_ms + PATIENCE_MS
        world.tell("progress", {"what": f"waiting for {what}"})
        while (found := plan()) is None or not done(found):
            if found is not None and found.stage in {Stage.FAILED, Stage.DECLINED}:
                raise StateError(
                    f"the key was not made ({found.code or found.stage}): begin anew with `assent start`"
                )
            if world.now().monotonic_ms > end_ms:
                raise Waiting(f"{what} did not come yet: are the other devices on? Go on to try again")
            await world.pause(LOOK_MS)
        return found

    found = await until(lambda one: True, "the proposal of the wallet")
    if found.stage is Stage.PROPOSED:
        await node.running.do(lambda now, entropy: node.node.answer(Answer(read.wallet, True), now, entropy))
    await until(lambda one: one.stage in _MADE, "the key")
    name = read.charter.name
    text = str((await node.ask({"do": "backup", "wallet": name}))["file"])
    await journal.commit(things={BACKUP + name: text.encode()})
    _, wallet = read_backup(journal.things[BACKUP + name])
    shown = CopyShown(wallet.wallet_id, wallet.acknowledgement)
    with suppress(StateError):
        await node.running.do(lambda now, entropy: node.node.answer(shown, now, entropy))
    await until(lambda one: one.stage is Stage.COMPLETE, "the other devices' copies")
    text = str(
        (await node.ask({"do": "backup", "wallet": name}))["file"]
    )  # now with everybody's acknowledgement
    await journal.commit(things={BACKUP + name: text.encode()})
    return {"wallet": name, "address": wallet.public.address(WalletPath(RECEIVE, 0)), "backup": text}
