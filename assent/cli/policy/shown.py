"""A change of policy as text, and the question whether to agree to it."""

from __future__ import annotations

from collections.abc import Sequence

import click

from assent.cli.call import Call
from cluster.admin.pending import (
    ChangeShown,
    Difference,
)
from cluster.errors import Refused, one_line

__all__ = ["change_shown", "confirm", "difference"]


def difference(direction: str, changes: Sequence[Difference]) -> list[str]:
    """A difference as lines: which way it goes, then each change."""
    words = {"same": "the same", "both": "looser and tighter", "first": "the first profile here"}
    rows = [f"against the profile in force: {words.get(direction, direction)}"]
    for one in changes:
        where = f" (line {one.line})" if one.line else ""
        rows.append(f"  {one.direction}: {one_line(one.text)}{where}")
    return rows


def confirm(call: Call, *, sure: bool) -> None:
    """Ask whether to agree, unless somebody is sure already; Refused when not."""
    if not sure and call.passphrase.asks and not click.confirm("Agree to this?", err=True):
        raise Refused("not agreed; nothing was changed")


def change_shown(change: ChangeShown) -> str:
    """A change as text; of another node's, what loosens comes first, so that nothing tighter can bury it."""
    if change.version is None:
        return f"change {change.id}: {change.state}"
    wallet = change.wallet or "every wallet without its own"
    rows = [
        f"change {change.id}",
        f"  {one_line(change.node)}, {one_line(wallet)}: version {change.version}, {change.state}",
    ]
    changes = change.changes or ()
    ordered = sorted(changes, key=lambda one: one.direction in {"same", "tighter"} and not change.own)
    rows += [f"  {row.strip()}" for row in difference(change.direction, ordered)[1:]]
    if change.own:
        rows.append(f"  agreed: {', '.join(change.consents or ())}")
        rows += [f"  still missing: {one}" for one in change.missing or ()]
    for one in change.can or ():
        rows.append(f"  you may: assent policy {one} {change.id[:16]}")
    return "\n".join(rows)
