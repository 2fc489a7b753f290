"""The `assent policy` group, and its commands `set`, `show` and `diff`."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import click

from assent._device.policies.differences import difference_lines
from assent._device.policies.policies import (
    active_policy,
    change_waits,
    compare_with_active,
    removes_rescue,
)
from assent._device.policies.profile_files import profile_of, read_profile_files
from assent._device.policies.setting import set_policy
from assent._device.policies.wallet_ids import with_ids_of
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import unlock_node
from assent.cli.policy.allow import policy_allow
from assent.cli.policy.amounts import policy_amounts
from assent.cli.policy.changes import CHANGES
from assent.cli.policy.disallow import policy_disallow
from assent.cli.policy.explain import OWNER_TOOLS, show_budgets
from assent.cli.policy.lint import lint
from assent.cli.policy.new import policy_new
from assent.cli.policy.options import base_option, policy_wallet_option
from assent.cli.policy.upgrade import policy_upgrade
from assent.cli.policy.who_can import who_can
from assent.events import Level
from cluster.admin.control.pending import Difference
from cluster.errors import one_line
from cluster.process.settings.config import read_config
from cluster.signer.judge.profiles import ProfileComparison

__all__ = ["policy"]


@click.group(
    commands=[
        lint,
        who_can,
        *OWNER_TOOLS,
        *CHANGES,
        policy_allow,
        policy_disallow,
        policy_amounts,
        policy_new,
        policy_upgrade,
    ]
)
def policy() -> None:
    """Show, test and change the rules by which a node signs."""


@policy.command("set", short_help="Propose a new policy.")
@common
@passphrase_options
@base_option
@policy_wallet_option
@click.argument("file", type=click.Path(path_type=Path))
def policy_set(call: Call, *, file: Path, base: Path | None, wallet: str) -> None:
    """Propose the profile in FILE as this node's policy.

    A policy that only tightens the rules becomes active at once. Waiting changes and proposals go on, unless they
    conflict with it; the command names those first. A looser one must first meet the conditions in the current policy:
    consent from other owners or approvers, and a waiting period (cooldown).
    It replaces any pending change, even an identical one, and the cooldown starts again.

    The node stores a copy of FILE, so later edits to the file have no effect. Without --wallet, a running node also
    proposes a change of the rescue for each channel wallet that has the same rescue address or none.

    A change that still waits 90 days after its cooldown expires. Keep this node running: other nodes stop learning of
    the change once it has been off for 7 days, and without a coordinator it must run for the whole cooldown.

    \b
    Examples:
      assent policy set home.yaml
    """
    datadir = call.locate()
    texts = read_profile_files(file, base, datadir.network, call.output.report)
    if removes_rescue(datadir, texts, wallet):
        call.output.talk(
            "This policy has no rescue address, so this node would stop signing a rescue, and adding the address "
            "again takes the cooldown. To keep it, press Ctrl-C.",
            Level.WARNING,
        )
    result, rescues = set_policy(datadir, texts, wallet, partial(unlock_node, call), call.output.report)
    for rescue in rescues:
        call.output.talk(rescue.describe(), Level.WARNING)
    others = {"channel_wallets": rescues} if rescues else {}
    if result.change is not None:
        call.output.give({"in_force": False, "change": result.change, **others}, result.change.id)
        raise change_waits(result.change)
    facts = {
        "digest": result.digest,
        "in_force": True,
        "version": result.version,
        "direction": result.direction,
        "ended": result.ended,
        **others,
    }
    call.output.give(
        facts, call.output.styled(f"in force: version {result.version}, {result.digest}", Level.APPROVAL)
    )


@policy.command("show", short_help="Print the active policy, or its budgets.")
@common
@passphrase_options
@policy_wallet_option
@click.option(
    "--budgets",
    is_flag=True,
    help="Instead of the policy, show how much of each spending budget is used and how much is left.",
)
def policy_show(call: Call, *, wallet: str, budgets: bool) -> None:
    """Print the active policy exactly as it was written.

    An approver's device prints the policy of every node, signed by that node. Only it needs the passphrase.

    \b
    Examples:
      assent policy show
      assent policy show --budgets
    """
    datadir = call.locate()
    if budgets:
        show_budgets(call, datadir, wallet)
        return
    if read_config(datadir).role == "person":
        from assent.cli.policy.at_approver import show_policies

        show_policies(call, wallet)
        return
    active = active_policy(datadir, wallet)
    call.output.talk(f"policy {active.digest}, version {active.version}")
    call.output.give(active, active.text.rstrip("\n"))


@policy.command("diff", short_help="Compare two profiles, or one with the active policy.")
@common
@click.option(
    "--base",
    type=click.Path(path_type=Path),
    help=(
        "If the new policy inherits from a parent with `extends: NAME`, read the parent from this file "
        "(default: NAME.yaml in the new policy's directory)."
    ),
)
@policy_wallet_option
@click.argument("old", metavar="[OLD]", type=click.Path(path_type=Path))
@click.argument("new", type=click.Path(path_type=Path), required=False)
def policy_diff(call: Call, *, old: Path, new: Path | None, base: Path | None, wallet: str) -> None:
    """Compare two policy files, and show which rules the file NEW loosens or tightens.

    If you give only one file, it is compared with this node's active policy.
    """
    if new is not None:
        before = profile_of(read_profile_files(old, None, None, call.output.report), str(old))
        texts = read_profile_files(new, base, None, call.output.report)
        after = profile_of(with_ids_of(before.named_wallets, texts), str(new))
        weighing = ProfileComparison.of(before, after)
    else:
        datadir = call.locate()
        weighing = compare_with_active(
            datadir,
            read_profile_files(old, base, datadir.network, call.output.report),
            wallet,
            call.output.report,
        )
    direction, changes = weighing.diff.direction.value, Difference.all_of(weighing.diff)
    facts = {
        "direction": "first" if weighing.first else direction,
        "digest": weighing.digest.hex(),
        "base_digest": weighing.base_digest.hex(),
        "changes": changes,
    }
    rows = (
        ["there is no active policy to compare with"]
        if weighing.first
        else difference_lines(direction, changes, "the active policy" if new is None else one_line(str(old)))
    )
    call.output.give(facts, call.output.amounts("\n".join(rows)))
