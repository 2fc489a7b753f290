"""`assent policy upgrade`: move a node to today's version of its ready policy."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.policies.channel_rescues import check_copied
from assent._device.policies.copied_rules import Copied
from assent._device.policies.differences import difference_lines
from assent._device.policies.endings import ended_by_policy, warn_of_ends
from assent._device.policies.policies import change_waits
from assent._device.policies.upgrade import (
    PolicyUpgrade,
    UpgradePlan,
    plan_upgrade,
    propose_upgrade,
    write_upgrade,
)
from assent._device.policies.upgrade_words import edit_words
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import confirm, owner_signer
from assent.cli.policy.options import policy_wallet_option
from assent.events import Level
from assent.node import Node
from cluster.errors import StateError, one_line
from cluster.features.pairing.policy_upgrade import NAMED_SET_UPS, Choices

__all__ = ["policy_upgrade"]


@click.command("upgrade", short_help="Move to today's version of the ready policy.")
@common
@passphrase_options
@policy_wallet_option
@click.option("--dry-run", is_flag=True, help="Only show what would change.")
@click.option(
    "--rescue-to",
    default="",
    metavar="ADDRESS",
    help="Address in another wallet of yours, to which `assent rescue` may sweep the funds in an emergency.",
)
@click.option(
    "--copy",
    type=click.Choice([part.value for part in Copied]),
    multiple=True,
    help="Copy these rules of the node's own policy to the channel wallet that --wallet names. Can be repeated.",
)
@click.option(
    "--set-up",
    type=click.Choice(NAMED_SET_UPS),
    help="The wallet's set-up, if this node's policy does not tell.",
)
@click.option("--spare", default="", metavar="NAME", help="The spare node, if the new policy depends on it.")
@click.option("--force", is_flag=True, help="Go on even if rules of yours would be dropped.")
@click.option(
    "--out",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Write the new policy to this file instead of proposing it, as for an air-gapped signer.",
)
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
def policy_upgrade(
    call: Call,
    *,
    wallet: str,
    dry_run: bool,
    rescue_to: str,
    copy: tuple[str, ...],
    set_up: str | None,
    spare: str,
    force: bool,
    out: Path | None,
    yes: bool,
) -> None:
    """Propose today's version of this node's ready policy.

    Your payees, rescue address and own edits are kept. If something cannot be kept, the command names it and
    stops. Like any looser policy, the new one waits for consents and a cooldown. Run the command on each node;
    repeating it is harmless. Without --wallet, a new rescue is also proposed for each channel wallet that has the
    same rescue address or none.

    \b
    Examples:
      assent policy upgrade --dry-run
      assent policy upgrade --rescue-to ADDRESS
      assent policy upgrade --out upgraded.yaml
    """
    node = Node(call.locate())
    plan = plan_upgrade(node.datadir, wallet, Choices(set_up or "", spare, rescue_to), [*map(Copied, copy)])
    result = plan.upgrade
    call.output.talk(call.output.amounts("\n".join(_lines(result))))
    if dry_run or (result.state == "current" and not result.channel_wallets):
        call.output.give(result, _OUTCOMES["available" if plan.has_proposals else result.state])
        return
    plan.check(force=force)
    if out is not None:
        result = write_upgrade(plan, out)
        call.output.talk(
            f"On an air-gapped signer, propose it with `assent offline sign BUNDLE --policy {out}`."
        )
        call.output.give(result, str(out))
        return
    _give(call, _propose(call, node, plan, yes=yes) if plan.has_proposals else result)


def _propose(call: Call, node: Node, plan: UpgradePlan, *, yes: bool) -> PolicyUpgrade:
    _require_running(node)
    if plan.replaces_pending and plan.upgrade.direction == "tighter":
        call.output.talk(
            "Another change is pending here. This tightening ends it, so propose it again afterwards."
        )
    elif plan.replaces_pending and plan.upgrade.direction == "same":
        call.output.talk("Another change is pending here. This takes it back.")
    elif plan.replaces_pending:
        call.output.talk(
            "Another change is pending here. The upgrade includes it, and its wait starts again."
        )
    if plan.upgrade.state == "available":
        warn_of_ends(ended_by_policy(node, plan.texts, plan.wallet), call.output.report)
    confirm(call, "Propose it?", "not upgraded", skip=yes)
    result = propose_upgrade(node, plan, owner_signer(call, node))
    for rescue in result.channel_wallets:
        if rescue.change is not None:
            call.output.talk(rescue.describe())
    return result


def _give(call: Call, result: PolicyUpgrade) -> None:
    """Print the result. Raise if the change of any wallet has failed or waits."""
    check_copied(result.channel_wallets, result.change)
    change = result.change or next(
        (rescue.change for rescue in result.channel_wallets if rescue.change), None
    )
    call.output.give(
        result, change.id if change else call.output.styled(_OUTCOMES[result.state], Level.APPROVAL)
    )
    if change is not None:
        raise change_waits(change)


_OUTCOMES = {
    "current": "this node's policy is up to date",
    "available": "an upgrade is available; nothing was changed",
    "pending": "the new policy is proposed already, and waits",
    "active": "the new policy is active",
}


def _lines(upgrade: PolicyUpgrade) -> list[str]:
    lines = [f"ready policy: {upgrade.recognised or 'none, this policy is your own'}"]
    if upgrade.state != "current":
        lines += difference_lines(upgrade.direction, upgrade.changes)
        lines += [f"kept: {one_line(edit_words(edit))}" for edit in upgrade.kept]
        lines += [f"DROPPED: {one_line(edit_words(edit))}" for edit in upgrade.dropped]
        lines += [f"note: {upgrade.if_lost}"] if upgrade.if_lost else []
    lines += [rescue.describe() for rescue in upgrade.channel_wallets]
    return (
        lines
        if upgrade.has_rescue
        else [*lines, "note: there is no rescue address; add one with --rescue-to"]
    )


def _require_running(node: Node) -> None:
    if not node.is_running():
        raise StateError(
            "this node must run to time the cooldown; start it with `assent run`, or on an air-gapped signer "
            "give --out FILE",
            code="not-running",
        )
