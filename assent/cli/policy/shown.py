"""Render a policy change, and ask whether to consent to it."""

from __future__ import annotations

from assent._device.policies.policies import difference_lines
from assent.cli.call import Call
from assent.cli.owner import confirm
from cluster.admin.pending import ChangeShown
from cluster.errors import one_line

__all__ = ["NO_CHANGES", "change_shown", "confirm_consent"]

NO_CHANGES = "no change of a policy is known here"


def confirm_consent(call: Call, *, skip: bool) -> None:
    """Ask the user whether to consent to a policy change, unless `skip` is set. Raise Refused if the user declines."""
    confirm(call, "Consent to this change?", "no consent given", skip=skip)


def change_shown(change: ChangeShown) -> str:
    """Format a proposed policy change for display.

    For another node's proposal, the rules that become looser are listed first, so that the reader does not miss
    them.
    """
    if change.version is None:
        return f"change {change.id}: {change.state}"
    wallet = change.wallet or "every wallet without its own"
    rows = [
        f"change {change.id}",
        f"  {one_line(change.node)}, {one_line(wallet)}: version {change.version}, {change.state}",
    ]
    ordered = sorted(
        change.changes or (), key=lambda item: item.direction in {"same", "tighter"} and not change.own
    )
    rows += difference_lines(change.direction, ordered)[1:]
    if change.own:
        rows.append(f"  agreed: {', '.join(change.consents or ())}")
        rows += [f"  still missing: {requirement}" for requirement in change.missing or ()]
    rows += [f"  you may: assent policy {command} {change.id[:16]}" for command in change.can or ()]
    return "\n".join(rows)
