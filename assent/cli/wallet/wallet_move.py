"""The options of `assent wallet move`. The work is imported late, so that the other wallet commands start fast."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

import click

from assent.cli.common.call import Call, common, passphrase_options
from cluster.errors import UsageError
from cluster.protocol.wallets.charter import FROST_SCHEME, MUSIG2_SCHEME

if TYPE_CHECKING:
    from assent._client.moving.shape import Wishes
    from assent._client.moving.sweep import SweepOptions

__all__ = ["move"]

_Decorator = Callable[[Callable[..., None]], Callable[..., None]]


def _text(name: str, metavar: str | None, about: str, default: str = "") -> _Decorator:
    return click.option(name, default=default, show_default=bool(default), metavar=metavar, help=about)


def _names(name: str, metavar: str, about: str) -> _Decorator:
    return click.option(name, multiple=True, metavar=metavar, help=f"{about} (repeatable).")


def _flag(name: str, about: str) -> _Decorator:
    return click.option(name, is_flag=True, help=about)


@click.command(short_help="Move all coins to a successor wallet.")
@common
@passphrase_options
@_text("--wallet", "NAME", "Wallet to move (default: the one moved before, or the only one).")
@_names("--exclude", "NAME", "Give this node, co-signer or heir no key of the successor, as after its theft")
@_names("--include", "NODE", "Give this further node of the cluster a key of the successor")
@_text("--name", None, "Name of the successor (default: savings-2 for savings).")
@click.option(
    "--scheme",
    type=click.Choice([FROST_SCHEME, MUSIG2_SCHEME]),
    help="Signature scheme of the successor (default: as before).",
)
@click.option(
    "--threshold",
    type=click.IntRange(1),
    help="Number of signers that the successor needs (default: as before).",
)
@_names("--drop-leaf", "NAME", "Leave this recovery script out of the successor")
@_text("--to", "WALLET", "Use this finished wallet of the cluster, and make no new one.")
@_flag("--start-over", "Give up the successor of an earlier run if it does not fit these options.")
@_flag(
    "--accept-policies", "Go on although a node has another policy for the successor, or does not report it."
)
@_text("--fee", "RATE", "Fee rate, such as 3sat/vB (default: the chain backend's estimate).")
@_text(
    "--up-to",
    "AMOUNT",
    "Move at most this much in one payment, such as 0.1btc (default: what the policies allow).",
)
@_text("--leaf", "NAME", "Spend through this recovery script of the old wallet.")
@_flag("--offline", "Keep each signing request open for 7 days, to leave time for an air-gapped signer.")
@_flag("--leave-rest", "Finish although dust or frozen coins stay in the old wallet.")
@_text(
    "--timeout",
    None,
    "How long to wait for the owners to approve the successor and verify their backups.",
    "1h",
)
@_text("--expires", None, "How long the successor's proposal stays open for the owners' approval.", "24h")
@_text(
    "--wait",
    "DURATION",
    "How long to wait for the payments to be approved and confirmed. Signing and other payments' change "
    "can take longer, as for `assent pay`.",
    "10m",
)
def move(call: Call, *, wallet: str, accept_policies: bool, leave_rest: bool, **given: Any) -> None:
    """Make a successor wallet with a new key, and move all coins into it. Run this on a client.

    Do this after a theft, because old seed phrases and an old backup give the old shares for ever. It is also how a
    MuSig2 wallet changes its nodes. The successor is held by the old wallet's nodes that are still in the roster, and
    by the successors of replaced ones.

    Each node's owner approves the successor and verifies its backup, as for `assent keygen`. The coins then move by
    ordinary payments, which each node checks against its policy. Exit code 5 means that the move is not finished.
    Repeating the command continues it, and also moves coins that have arrived since.

    A recovery script with `after` keeps its date; for a later one, create a wallet and name it with --to. With --json,
    the result has `done`, `successor`, `address`, `moved_sats`, `fee_sats`, `parts`, `left` and `default`; an error has
    them under `move`.

    \b
    Examples:
      assent wallet move --exclude phone
      assent wallet move --wallet savings --to vault
    """
    from assent._client.parsing.values import duration_s
    from assent.cli.wallet.moving import run_move

    wishes, options = _wishes(given), _sweep_options(given)
    times = duration_s(given["timeout"], "--timeout"), duration_s(given["expires"], "--expires")
    run_move(call, wallet, wishes, options, times, accept_policies=accept_policies, leave_rest=leave_rest)


def _wishes(given: Mapping[str, Any]) -> Wishes:
    from assent._client.moving.shape import Wishes

    if given["to"] and any(given[name] for name in ("name", "scheme", "threshold", "include", "drop_leaf")):
        raise UsageError(
            "--to names an existing wallet, so give it without --name, --scheme, --threshold, --include or --drop-leaf",
            code="conflicting-options",
        )
    return Wishes(
        to=given["to"],
        name=given["name"],
        scheme=given["scheme"] or "",
        threshold=given["threshold"] or 0,
        exclude=frozenset(given["exclude"]),
        include=given["include"],
        drop_leaves=frozenset(given["drop_leaf"]),
        start_over=given["start_over"],
    )


def _sweep_options(given: Mapping[str, Any]) -> SweepOptions:
    from assent._client.moving.sweep import SweepOptions
    from assent._client.parsing.values import duration_s, rate_kvb
    from assent._client.payments.fees import Fee
    from assent.cli.wallet.moving import part_limit

    return SweepOptions(
        fee=Fee(rate_kvb(given["fee"], "--fee") if given["fee"] else None),
        most_sats=part_limit(given["up_to"]),
        leaf=given["leaf"],
        offline=given["offline"],
        wait_s=duration_s(given["wait"], "--wait", zero=True),
    )
