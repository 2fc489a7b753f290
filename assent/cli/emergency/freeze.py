"""`assent freeze` and `assent thaw`: stop and resume spending from a wallet."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress

import click
from msgspec import to_builtins

from assent._client.parsing.values import duration_s
from assent._client.rescue.freezes import (
    ApproverFreeze,
    OwnerFreeze,
    freeze_as_approver,
    freeze_as_owner,
    wallets_to_thaw,
)
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.output import Output
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.people import as_person
from assent.events import Level
from assent.node import Node
from cluster.admin.control.replies import FreezeState
from cluster.admin.control.status_replies import FrozenEverywhere, Hold, Receipt
from cluster.errors import ClusterError, UsageError
from cluster.process.settings.config import read_role
from cluster.protocol.wallets.channel_wallet import is_channel_scheme, is_channel_wallet
from policy.profile.wording import remaining
from policy.reading.alarms import MAX_FREEZE_MS

__all__ = ["freeze", "thaw"]

_wallet_option = click.option("--wallet", default="", help="Name of one wallet. The default is every wallet.")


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
    """Stop all payments from a wallet, at this node or at every node.

    This node refuses every payment until you run `assent thaw`. If you approve them, it still signs a spend to
    the wallet itself, such as `assent cancel`, and an emergency sweep with `assent rescue`. Without --wallet, every
    wallet is frozen. It shows the sum of the approved Lightning payments that only a forced close can still stop.

    With --everywhere, the other nodes also freeze the wallet, but only for a limited time. Set that time with
    --for; a node's policy may shorten it. Nobody can lift the other nodes' freeze early. Each node and approver
    may use --everywhere once in 30 days for a wallet. Without --wallet, it also covers wallets that are made
    while it lasts, and counts for every wallet.

    \b
    Examples:
      assent freeze
      assent freeze --everywhere --for 24h
    """
    duration_ms = duration_s(length, "--for") * 1000
    if not 0 < duration_ms <= MAX_FREEZE_MS:
        raise UsageError(f"--for: {length} is too long; a freeze lasts at most 30d", code="duration-too-long")
    datadir = call.locate_running()
    if read_role(datadir) == "person":
        _freeze_as_approver(call, wallet, duration_ms)
        return
    node = Node(datadir)
    result = freeze_as_owner(node, [wallet], duration_ms if everywhere else 0)
    _print_wallets(call.output, result, everywhere=everywhere)
    spreads = [each.frozen_everywhere for each in result.wallets if everywhere and each.frozen_everywhere]
    if unfrozen := _unfrozen(spreads):
        with suppress(
            ClusterError
        ):  # a running node of another release takes the freeze, but gives no status
            _warn_of_releases(call.output, node.status().other_releases, unfrozen)
    _warn_of_approved(call.output, result.approved_sats)
    _warn_of_others(call.output, result.not_frozen)
    _print_result(call.output, result.checked(), "frozen", [each.name for each in result.wallets])


@click.command()
@common
@passphrase_options
@_wallet_option
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
def thaw(call: Call, *, wallet: str, yes: bool) -> None:
    """Lift your freeze of a wallet at this node.

    A freeze by another node or an approver cannot be lifted; it lasts until it expires. Without --wallet, every
    wallet is thawed.

    \b
    Examples:
      assent thaw
    """
    node = Node(call.locate())
    names = wallets_to_thaw(node, wallet)
    confirm(call, f"Allow spending from wallet {' and '.join(names)} again?", "not thawed", skip=yes)
    signer = owner_signer(call, node)
    replies = [node.thaw(name, signer) for name in names]
    for reply in replies:
        _print_holds(call.output, reply.wallet, reply.frozen_by)
        _print_still_frozen(call.output, reply)
    _print_result(call.output, replies[0], "thawed", names)


def _print_wallets(output: Output, result: OwnerFreeze, *, everywhere: bool) -> None:
    for wallet in (wallet for wallet in result.wallets if wallet.frozen_by_owner):
        trouble, spread = result.troubles.get(wallet.name), wallet.frozen_everywhere
        if trouble or len(result.wallets) > 1:
            channels = "; its channels stay open" if is_channel_scheme(wallet.scheme) else ""
            output.talk(f"wallet {wallet.name} is frozen at this node{channels}")
        if trouble:
            output.talk(f"  the other nodes were NOT asked: {trouble}", Level.WARNING)
        elif everywhere and spread is not None:
            _print_receipts(output, spread.taken, spread.not_heard_of)
            if spread.not_heard_of:
                output.talk("  this node keeps asking them; `assent status` shows who has not confirmed yet")
        _print_holds(output, wallet.name, wallet.frozen_by)


def _unfrozen(spreads: Sequence[FrozenEverywhere | ApproverFreeze]) -> list[str]:
    silent = {node for spread in spreads for node in spread.not_heard_of}
    refusing = {node for spread in spreads for node, receipt in spread.taken.items() if not receipt.left_ms}
    return sorted(silent | refusing)


def _warn_of_releases(output: Output, lines: Sequence[str], unfrozen: Sequence[str]) -> None:
    for line in lines:
        output.talk(f"warning: {line}", Level.WARNING)
    if lines and unfrozen:
        output.talk(
            f"warning: a freeze may not reach another release; run `assent freeze` on {', '.join(unfrozen)} now",
            Level.WARNING,
        )


def _warn_of_approved(output: Output, approved_sats: Mapping[str, int | None]) -> None:
    for name, sats in approved_sats.items():
        if sats == 0:
            continue
        amount = "; `assent freeze` on a member shows their sum" if sats is None else f", up to {sats:,} sat"
        output.talk(
            f"warning: a stolen host can still send the Lightning payments of wallet {name} that are already "
            f"approved{amount}. To end them, run `assent channel close ID --force --wallet {name}` for each "
            "channel, unless the machines were restored from a copy",
            Level.WARNING,
        )


def _warn_of_others(output: Output, names: Sequence[str]) -> None:
    if names:
        output.talk(
            f"warning: this does not freeze {', '.join(names)}; without --wallet, it covers every wallet",
            Level.WARNING,
        )


def _freeze_as_approver(call: Call, wallet: str, duration_ms: int) -> None:
    with as_person(call) as connection:
        results = freeze_as_approver(connection, connection.person.roster, [wallet], duration_ms)
        known = {each.charter.name: each.charter for each in connection.person.wallets.values()}
        other_releases = tuple(connection.person.members.mismatches().values())
    names = [result.wallet for result in results]
    for result in results:
        if len(results) > 1:
            call.output.talk(f"wallet {result.wallet}")
        _print_receipts(call.output, result.taken, result.not_heard_of)
        if result.stopped and result.liars < result.threshold:
            call.output.talk(
                f"  the freeze holds unless {result.liars} of these nodes are dishonest; run this command again, "
                "or ask the owners of the other nodes to run `assent freeze`",
                Level.WARNING,
            )
    _warn_of_releases(call.output, other_releases, _unfrozen(results))
    for_channels = (name for name in names if name in known and is_channel_wallet(known[name]))
    _warn_of_approved(call.output, dict.fromkeys(for_channels))
    _warn_of_others(call.output, sorted(known.keys() - names))
    facts = {key: getattr(results[0], key) for key in ("wallet", "taken", "not_heard_of", "stopped", "liars")}
    lines = (f"{'frozen' if result.stopped else 'NOT STOPPED'}: {result.wallet}" for result in results)
    call.output.give(facts | {"wallets": names}, "\n".join(lines))
    for result in results:
        result.check()


def _print_result(output: Output, first: FreezeState, action: str, names: Sequence[str]) -> None:
    output.give(to_builtins(first) | {"wallets": names}, "\n".join(f"{action}: {name}" for name in names))


def _print_holds(output: Output, wallet: str, holds: Sequence[Hold]) -> None:
    for freeze in holds:
        output.talk(
            f"  {freeze.who} also froze {wallet}: {remaining(freeze.left_ms)} left, which nobody can shorten",
            Level.WARNING,
        )


def _print_still_frozen(output: Output, state: FreezeState) -> None:
    if (spread := state.frozen_everywhere) is None:
        return
    left_ms = {node: receipt.left_ms - spread.age_ms for node, receipt in spread.taken.items()}
    if nodes := [node for node, ms in left_ms.items() if ms > 0]:
        output.talk(
            f"  {state.wallet} stays frozen at {', '.join(nodes)} for {remaining(max(left_ms.values()))}, "
            "which nobody can shorten",
            Level.WARNING,
        )


def _print_receipts(output: Output, receipts: Mapping[str, Receipt], unanswered: Sequence[str]) -> None:
    for node, receipt in receipts.items():
        state = f"frozen, {remaining(receipt.left_ms)} left" if receipt.left_ms else "NOT FROZEN"
        reason = "" if receipt.code == "frozen" else f" ({receipt.code})"
        output.talk(f"  {node}: {state}{reason}", Level.INFO if receipt.left_ms else Level.WARNING)
    for node in unanswered:
        output.talk(f"  {node}: no answer; it may not be frozen", Level.WARNING)
