"""`assent freeze` and `assent thaw`: stop and resume spending from a wallet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import click

from assent._client.freezes import (
    await_receipts,
    freeze_as_approver,
    freeze_channel_wallets,
    freeze_channel_wallets_as_approver,
    freeze_everywhere,
    wallets_to_thaw,
)
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.output import Output
from assent.cli.owner import confirm, owner_signer
from assent.cli.people import as_person
from assent.events import Level
from assent.node import Node
from cluster.admin.replies import FreezeState, Receipt
from cluster.errors import UsageError
from cluster.process.config import read_config
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["freeze", "thaw"]

_wallet_option = click.option("--wallet", default="", help="Name of the wallet, if there are several.")


@click.command()
@common
@passphrase_options
@_wallet_option
@click.option(
    "--everywhere",
    is_flag=True,
    help=(
        "Freeze the wallet at the other nodes too. An approver's device always does this, even without "
        "the option."
    ),
)
@click.option(
    "--for",
    "length",
    default="72h",
    show_default=True,
    help="With --everywhere: how long the other nodes keep the wallet frozen, at most 30d.",
)
def freeze(call: Call, *, wallet: str, everywhere: bool, length: str) -> None:
    """Stop all spending from a wallet, at this node or at every node.

    This node refuses every payment until you run `assent thaw`. An emergency sweep with `assent rescue` still
    works. Without --wallet, a channel wallet is frozen too; its channels can still be closed by force.

    With --everywhere, the other nodes also freeze the wallet, but only for a limited time. Set that time with
    --for; a node's policy may shorten it. Nobody can lift the other nodes' freeze early. Each node and approver
    may use --everywhere once in 30 days.

    \b
    Examples:
      assent freeze
      assent freeze --everywhere --for 24h
    """
    duration_ms = duration_s(length, "--for") * 1000
    if not 0 < duration_ms <= MAX_FREEZE_MS:
        raise UsageError(f"--for: {length} is too long; a freeze lasts at most 30d", code="duration-too-long")
    datadir = call.locate()
    if read_config(datadir).role == "person":
        _freeze_as_approver(call, wallet, duration_ms)
        return
    node = Node(datadir)
    beside = freeze_channel_wallets(node, wallet, duration_ms if everywhere else 0)
    try:
        reply = freeze_everywhere(node, wallet, duration_ms) if everywhere else node.freeze(wallet)
        if everywhere and (spread := reply.frozen_everywhere) is not None:
            _print_receipts(call.output, spread.taken, spread.not_heard_of)
            if spread.not_heard_of:
                call.output.talk(
                    "  this node keeps asking them; `assent status` shows who has not confirmed yet"
                )
        _print_result(call.output, reply, "frozen")
    finally:
        for name, trouble in beside.items():
            _print_channel_wallet(call.output, node, name, trouble, everywhere=everywhere)


@click.command()
@common
@passphrase_options
@_wallet_option
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
def thaw(call: Call, *, wallet: str, yes: bool) -> None:
    """Lift your freeze of a wallet at this node.

    A freeze by another node or an approver cannot be lifted; it lasts until it expires. Without --wallet, a channel
    wallet is thawed too.

    \b
    Examples:
      assent thaw
    """
    node = Node(call.locate())
    names = wallets_to_thaw(node, wallet)
    confirm(call, f"Allow spending from wallet {' and '.join(names)} again?", "not thawed", skip=yes)
    signer = owner_signer(call, node)
    first, *beside = (node.thaw(name, signer) for name in names)
    _print_result(call.output, first, "thawed")
    for reply in beside:
        call.output.talk(f"also thawed: channel wallet {reply.wallet}")
        _print_holds(call.output, reply)


def _print_channel_wallet(output: Output, node: Node, name: str, trouble: str, *, everywhere: bool) -> None:
    output.talk(f"also frozen at this node: channel wallet {name}; its channels stay open")
    if trouble:
        output.talk(f"  the other nodes were NOT asked: {trouble}", Level.WARNING)
    elif everywhere:
        spread = await_receipts(node, name)
        _print_receipts(output, spread.taken, spread.not_heard_of)


def _freeze_as_approver(call: Call, wallet: str, duration_ms: int) -> None:
    with as_person(call) as (connection, roster):
        result = freeze_as_approver(connection, roster, wallet, duration_ms)
        beside = freeze_channel_wallets_as_approver(connection, roster, wallet, duration_ms)
    _print_receipts(call.output, result.taken, result.not_heard_of)
    facts = {name: getattr(result, name) for name in ("wallet", "taken", "not_heard_of", "stopped", "liars")}
    call.output.give(facts, f"{'frozen' if result.stopped else 'NOT STOPPED'}: {result.wallet}")
    for other in beside:
        call.output.talk(
            f"{'also frozen' if other.stopped else 'NOT STOPPED'}: channel wallet {other.wallet}"
        )
        _print_receipts(call.output, other.taken, other.not_heard_of)
    for each in (result, *beside):
        each.check()
    if result.liars < result.threshold:
        call.output.talk(
            f"  the freeze holds unless {result.liars} of these nodes are dishonest; run this command again, "
            "or ask the owners of the other nodes to run `assent freeze`",
            Level.WARNING,
        )


def _print_result(output: Output, reply: FreezeState, action: str) -> None:
    _print_holds(output, reply)
    output.give(reply, f"{action}: {reply.wallet}")


def _print_holds(output: Output, reply: FreezeState) -> None:
    for freeze in reply.frozen_by:
        output.talk(
            f"  {freeze.who} also froze it: {_hours(freeze.left_ms)} left, which nobody can shorten",
            Level.WARNING,
        )


def _print_receipts(output: Output, receipts: Mapping[str, Receipt], unanswered: Sequence[str]) -> None:
    for node, receipt in receipts.items():
        state = f"frozen, {_hours(receipt.left_ms)} left" if receipt.left_ms else "NOT FROZEN"
        reason = "" if receipt.code == "frozen" else f" ({receipt.code})"
        output.talk(f"  {node}: {state}{reason}", Level.INFO if receipt.left_ms else Level.WARNING)
    for node in unanswered:
        output.talk(f"  {node}: no answer; it may not be frozen", Level.WARNING)


def _hours(duration_ms: int) -> str:
    hours, minutes = divmod(duration_ms // 60_000, 60)
    return f"{hours}h{minutes:02}min"
