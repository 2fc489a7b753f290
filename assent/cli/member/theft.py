"""What `--stolen` does before anything is proposed: freeze the wallets, and say how to save the coins."""

from __future__ import annotations

from collections.abc import Sequence

from assent._device.members.devices import node_named
from assent._device.members.thefts import Secured, secure_wallets
from assent._device.members.voters import Voter
from assent.cli.call import Call
from assent.events import Level
from cluster.admin.member_checks import member_named
from cluster.errors import UsageError, one_line
from policy.profile.wording import remaining

__all__ = ["answer_theft"]


def answer_theft(call: Call, voter: Voter, names: Sequence[str]) -> None:
    """Freeze each wallet of which a named node holds a share, and offer the rescue or else a move."""
    for name in names:  # a typing error must not freeze anything
        if node_named(voter.board(), name) is None:
            member_named(voter.shown(), name)
        elif name == voter.shown().me:
            raise UsageError(f"{name} is this node; report its theft on another device", code="own-node")
    secured = secure_wallets(voter, names)
    for wallet in secured:
        call.output.talk(_frozen(wallet), Level.WARNING)
        call.output.talk(_way_out(wallet), Level.WARNING)
    advice = f"run `assent member suspend {' '.join(names)}{' --whole-device' if secured else ''}` on every node now"
    call.output.talk(f"warning: the thief can act until this change counts; {advice}", Level.WARNING)


def _frozen(wallet: Secured) -> str:
    state = f"is FROZEN at {', '.join(wallet.frozen)}" if wallet.frozen else "is NOT FROZEN"
    rest = f"; run `assent freeze` on {', '.join(wallet.not_frozen)}" if wallet.not_frozen else ""
    trouble = f" ({one_line(wallet.trouble)})" if wallet.trouble else ""
    return f"wallet {wallet.name} {state}{trouble}{rest}"


def _way_out(wallet: Secured) -> str:
    wait = f"wait {remaining(wallet.left_ms)} for the other nodes' freeze to end, " if wallet.left_ms else ""
    move = f"{wait}run `assent thaw` here, and then `assent wallet move --wallet {wallet.name}` on a client"
    if wallet.rescue_to == "":
        return f"  the stolen share stays valid, and this node's policy has no rescue address; {move}"
    return (
        "  the stolen share stays valid. To save the coins now, run this in another terminal, on a client:\n"
        f"      assent rescue --wallet {wallet.name} --to {wallet.rescue_to or 'ADDRESS'} --fee-rate RATE\n"
        f"  Otherwise, {move}"
    )
