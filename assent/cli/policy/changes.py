"""`assent policy changes`, `consent` and `cancel`: list, approve or veto proposals to loosen a node's policy.

On an approver's device, these commands delegate to `assent.cli.policy.person_changes`.
"""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.approving.approvals import hex_prefix, only_match
from assent._device.policies.reviewing import consent_to, require_consent_wanted, review_change
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.owner import owner_signer
from assent.cli.entry_rows import payee_entry, print_decision
from assent.cli.policy.cancelling import cancel_at_node, print_confirmation
from assent.cli.policy.shown import (
    NO_CHANGES,
    after_consent,
    change_shown,
    confirm_consent,
    payee_file_option,
)
from assent.events import Level
from assent.node import Node
from cluster.admin.control.pending import ChangeShown, PayeeProposed
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["CHANGES"]


@click.command("changes", short_help="List pending policy changes.")
@common
@passphrase_options
def policy_changes(call: Call) -> None:
    """List pending proposals to loosen a policy, both this node's and other nodes'."""
    datadir = call.locate()
    if _is_approver(datadir):
        from assent.cli.policy.person_changes import show_changes

        show_changes(call)
        return
    node = Node(datadir)
    for proposal in node.payees():
        call.output.talk(f"{payee_entry(proposal)}\n")
    changes = [review_change(node, change).change for change in node.changes()]
    upgraded = node.upgraded_changes()
    text = call.output.amounts("\n\n".join(map(change_shown, (*changes, *upgraded))))
    call.output.give({"changes": changes} | ({"upgraded": upgraded} if upgraded else {}), text or NO_CHANGES)


@click.command("consent", short_help="Consent to another node's policy change.")
@common
@passphrase_options
@click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")
@payee_file_option
@click.argument("change_id", metavar="CHANGE-ID")
def policy_consent(call: Call, *, change_id: str, yes: bool, payee_files: tuple[Path, ...]) -> None:
    """Agree to another node's proposal to loosen its policy.

    Run this on your node or on an approver's device. CHANGE-ID comes from `assent policy changes`. Its first 8
    hex digits are enough.
    """
    datadir = call.locate()
    if _is_approver(datadir):
        from assent.cli.policy.person_changes import answer_change

        answer_change(call, change_id, consent=True, skip_prompt=yes, payee_files=payee_files)
        return
    node = Node(datadir)
    reviewed = review_change(node, _find(node, change_id), payee_files, call.output.report)
    call.output.talk(change_shown(reviewed.change, with_advice=False))
    require_consent_wanted(reviewed.change)
    confirm_consent(call, skip=yes)
    result = consent_to(node, reviewed, owner_signer(call, node)).about
    call.output.give(
        {"id": result.id, "state": result.state, "destinations": reviewed.change.destinations or []},
        call.output.styled(f"agreed: {result.id}", Level.APPROVAL),
    )
    if not reviewed.change.own:
        call.output.talk(after_consent(reviewed.change))


@click.command("cancel", short_help="Cancel a pending policy change.")
@common
@passphrase_options
@click.argument("change_id", metavar="CHANGE-ID")
def policy_cancel(call: Call, *, change_id: str) -> None:
    """Cancel a pending policy change, immediately and permanently.

    You can always cancel a change to this node's policy. You can cancel another node's change only if that
    node's policy gives you a veto. CHANGE-ID comes from `assent policy changes`. Its first 8 hex digits are
    enough. On an air-gapped signer, use `assent refuse`.
    """
    datadir = call.locate()
    if _is_approver(datadir):
        from assent.cli.policy.person_changes import answer_change

        answer_change(call, change_id, consent=False, skip_prompt=True)
        return
    node = Node(datadir)
    prefix = hex_prefix(change_id, "assent policy changes", "CHANGE-ID")
    if any(proposal.id.startswith(prefix) for proposal in node.payees()):
        _cancel_proposal(call, node, change_id)
        return
    result = cancel_at_node(node, _find(node, change_id)).about
    call.output.give(
        {"id": result.id, "state": result.state}, call.output.styled(f"cancelled: {result.id}", Level.REFUSAL)
    )
    print_confirmation(call.output, result)


def _cancel_proposal(call: Call, node: Node, typed: str) -> None:
    from assent._device.inbox.at_node import find_at_node
    from cluster.admin.policy.late_replies import require_open

    proposal = find_at_node(node, typed).entry
    assert isinstance(proposal, PayeeProposed)  # the id fits a proposal, and an ambiguous one raises
    require_open(proposal, consent=False)
    print_decision(call.output, cancel_at_node(node, proposal), None, "refused", Level.REFUSAL)


CHANGES: tuple[click.Command, ...] = (policy_changes, policy_consent, policy_cancel)
"""The subcommands of `assent policy` that this module defines."""


def _find(node: Node, typed_id: str) -> ChangeShown:
    prefix = hex_prefix(typed_id, "assent policy changes", "CHANGE-ID")
    changes = [matter for matter in node.find(prefix) if isinstance(matter, ChangeShown)]
    return only_match(changes, prefix, "assent policy changes")


def _is_approver(datadir: DataDir) -> bool:
    return exists(datadir.config_file) and read_config(datadir).role == "person"
