"""What `--stolen` does before anything is proposed: freeze the wallets, and say how to save the coins."""

from __future__ import annotations

from collections.abc import Sequence

from assent._device.members.devices import node_named
from assent._device.members.thefts import Secured, secure_wallets
from assent._device.members.voters import Voter
from assent.cli.common.call import Call
from assent.events import Level
from cluster.admin.members.member_checks import member_named
from cluster.errors import UsageError, one_line
from cluster.protocol.members.device_members import beside
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.wallets.channel_wallet import how_to_empty
from policy.profile.wording import remaining

__all__ = ["answer_theft"]


def answer_theft(call: Call, voter: Voter, names: Sequence[str]) -> None:
    """Freeze each wallet of which a named node holds a share, and offer the rescue or else a move."""
    for name in names:  # a typing error must not freeze anything
        if node_named(voter.roster_store(), name) is None:
            member_named(voter.shown(), name)
        elif name == voter.shown().me:
            raise UsageError(f"{name} is this node; report its theft on another device", code="own-node")
    secured, gone = secure_wallets(voter, names), _last_coordinator_on(voter.roster_store(), names)
    for wallet in secured:
        call.output.talk(_frozen(wallet), Level.WARNING)
        call.output.talk(_way_out(wallet, has_coordinator=not gone), Level.WARNING)
    if gone:
        call.output.talk(
            "warning: the stolen device also ran the only coordinator, so only a rescue pays until that is replaced. "
            "KEEP THE FREEZE until then. To replace it without the delay, stop here and first run\n"
            f"      assent member replace {' '.join(gone)} --listen HOST:PORT",
            Level.WARNING,
        )
    call.output.talk(
        "If the device had a standby, or a client with its own seed phrase, "
        "see `assent pages change-members#replace-a-clients-key`."
    )
    advice = f"run `assent member suspend {' '.join(names)}` on every node now"
    call.output.talk(
        f"warning: the thief can act until this change counts; {advice} (on a phone, use Members)",
        Level.WARNING,
    )


def _last_coordinator_on(roster_store: RosterStore, names: Sequence[str]) -> tuple[str, ...]:
    """Return the coordinators and clients on these nodes' devices if no other coordinator is left, or else ()."""
    members = roster_store.history.current.members
    nodes = filter(None, (node_named(roster_store, name) for name in names))
    stolen = {
        m.identity: m for node in nodes for m in beside(roster_store, node.identity) if m.identity in members
    }
    if any(member.kind == "coordinator" and key not in stolen for key, member in members.items()):
        return ()
    return tuple(member.name for member in stolen.values())


def _frozen(wallet: Secured) -> str:
    state = f"is FROZEN at {', '.join(wallet.frozen)}" if wallet.frozen else "is NOT FROZEN"
    others = ", ".join(wallet.not_frozen)
    rest = f"; run `assent freeze` on {others} (on a phone, use Freeze and recover)" if others else ""
    trouble = f" ({one_line(wallet.trouble)})" if wallet.trouble else ""
    return f"wallet {wallet.name} {state}{trouble}{rest}"


def _way_out(wallet: Secured, *, has_coordinator: bool) -> str:
    if wallet.is_for_channels:
        first = "" if has_coordinator else "replace the coordinator and the client; then "
        return f"  the stolen share stays valid, and a channel wallet cannot move; {first}{how_to_empty(wallet.name)}"
    wait = f"wait {remaining(wallet.left_ms)} for the other nodes' freeze to end, " if wallet.left_ms else ""
    first = "" if has_coordinator else "replace the coordinator and the client, "
    which = f"--wallet {wallet.name}"
    move = f"{first}{wait}run `assent thaw {which}` here, and then `assent wallet move {which}` on a client"
    if wallet.rescue_to == "":
        return f"  the stolen share stays valid, and this node's policy has no rescue address; {move}"
    where = ", on a client" if has_coordinator else "; `assent rescue --help` tells how to connect the nodes"
    listen = "" if has_coordinator else " --listen tcp://HOST:PORT"
    return (
        f"  the stolen share stays valid. To save the coins now, run this in another terminal{where}:\n"
        f"      assent rescue --wallet {wallet.name} --to {wallet.rescue_to or 'ADDRESS'} --fee-rate RATE{listen}\n"
        f"  Otherwise, {move}"
    )
