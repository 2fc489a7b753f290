"""The options of `assent wallet move`. The work is imported late, so that the other wallet commands start fast."""

from __future__ import annotations

import click

from assent.cli.call import Call, common, passphrase_options
from cluster.errors import UsageError
from cluster.wallets.charter import FROST_SCHEME, MUSIG2_SCHEME

__all__ = ["move"]


@click.command(short_help="Move all coins to a successor wallet.")
@common
@passphrase_options
@click.option(
    "--wallet",
    default="",
    metavar="NAME",
    help="Wallet to move (default: the one moved before, or the only one).",
)
@click.option(
    "--exclude",
    multiple=True,
    metavar="NAME",
    help="Give this node, co-signer or heir no key of the successor, as after its theft (repeatable).",
)
@click.option(
    "--include",
    multiple=True,
    metavar="NODE",
    help="Give this further node of the roster a key of the successor (repeatable).",
)
@click.option("--name", default="", help="Name of the successor (default: savings-2 for savings).")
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
@click.option(
    "--drop-leaf",
    multiple=True,
    metavar="NAME",
    help="Leave this recovery script out of the successor (repeatable).",
)
@click.option(
    "--to", default="", metavar="WALLET", help="Use this finished wallet of the cluster, and make no new one."
)
@click.option(
    "--start-over",
    is_flag=True,
    help="Give up the successor of an earlier run if it does not fit these options.",
)
@click.option(
    "--accept-policies",
    is_flag=True,
    help="Go on although a node has another policy for the successor, or does not report it.",
)
@click.option(
    "--fee",
    default="",
    metavar="RATE",
    help="Fee rate, such as 3sat/vB (default: estimated from recent blocks).",
)
@click.option(
    "--up-to",
    default="",
    metavar="AMOUNT",
    help="Move at most this much in one payment, such as 0.1btc (default: what the policies allow).",
)
@click.option(
    "--leaf", default="", metavar="NAME", help="Spend through this recovery script of the old wallet."
)
@click.option(
    "--offline",
    is_flag=True,
    help="Keep each signing request open for 7 days, to leave time for an air-gapped signer.",
)
@click.option(
    "--leave-rest", is_flag=True, help="Finish although dust or frozen coins stay in the old wallet."
)
@click.option(
    "--timeout",
    default="1h",
    show_default=True,
    help="How long to wait for the owners to approve the successor and verify their backups.",
)
@click.option(
    "--expires",
    default="24h",
    show_default=True,
    help="How long the successor's proposal stays open for the owners' approval.",
)
@click.option(
    "--wait",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long to wait for the payments to be approved and confirmed; 0s does not wait.",
)
def move(
    call: Call,
    *,
    wallet: str,
    exclude: tuple[str, ...],
    include: tuple[str, ...],
    name: str,
    scheme: str | None,
    threshold: int | None,
    drop_leaf: tuple[str, ...],
    to: str,
    start_over: bool,
    accept_policies: bool,
    fee: str,
    up_to: str,
    leaf: str,
    offline: bool,
    leave_rest: bool,
    timeout: str,
    expires: str,
    wait: str,
) -> None:
    """Make a successor wallet with a new key, and move all coins into it. Run this on a client.

    Do this after a theft, because old seed phrases and an old backup give the old shares for ever. It is also how a
    MuSig2 wallet changes its nodes. The successor is held by the old wallet's nodes that are still in the roster, and
    by the successors of replaced ones.

    Each node's owner approves the successor and verifies its backup, as for `assent keygen`. The coins then move by
    ordinary payments, which each node checks against its policy. Exit code 5 means that the move is not finished.
    Repeating the command continues it, and also moves coins that have arrived since.

    \b
    Examples:
      assent wallet move --exclude phone
      assent wallet move --wallet savings --to vault
    """
    from assent._client.fees import Fee
    from assent._client.moving.shape import Wishes
    from assent._client.moving.sweep import SweepOptions
    from assent._client.values import duration_s, rate_kvb
    from assent.cli.moving import part_limit, run_move

    if to and (name or scheme or threshold or include or drop_leaf):
        raise UsageError(
            "--to names an existing wallet, so give it without --name, --scheme, --threshold, --include or --drop-leaf",
            code="conflicting-options",
        )
    wishes = Wishes(
        to, name, scheme or "", threshold or 0, frozenset(exclude), include, frozenset(drop_leaf), start_over
    )
    rate = Fee(rate_kvb(fee, "--fee") if fee else None)
    options = SweepOptions(rate, part_limit(up_to), leaf, offline, duration_s(wait, "--wait", zero=True))
    times = duration_s(timeout, "--timeout"), duration_s(expires, "--expires")
    run_move(call, wallet, wishes, options, times, accept_policies=accept_policies, leave_rest=leave_rest)
