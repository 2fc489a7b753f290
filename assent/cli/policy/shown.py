"""Render a policy change, and ask whether to consent to it."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import click
from msgspec.structs import replace

from assent._device.policies.differences import difference_lines
from assent.cli.common.call import Call
from assent.cli.common.owner import confirm
from assent.cli.entry_rows import is_ahead, to_stop
from cluster.admin.control.pending import ChangeShown
from cluster.admin.dates import local_date
from cluster.admin.end_words import end_lines
from cluster.errors import one_line
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.requests.changes.destinations_shown import destination_lines

__all__ = ["NO_CHANGES", "after_consent", "change_shown", "confirm_consent", "payee_file_option"]

NO_CHANGES = "no node has proposed a policy of its own; `assent pending` shows proposals to all nodes"

payee_file_option = click.option(
    "--payee-file",
    "payee_files",
    multiple=True,
    type=click.Path(path_type=Path),
    help="A payee file of a policy change, from its proposer. You can consent only after seeing its addresses.",
)


def confirm_consent(call: Call, *, skip: bool) -> None:
    """Ask the user whether to consent to a policy change, unless `skip` is set. Raise Refused if the user declines."""
    confirm(call, "Consent to this change?", "no consent given", skip=skip)


def change_shown(change: ChangeShown, *, with_advice: bool = True) -> str:
    """Format a proposed policy change for display.

    For another node's proposal, the rules that become looser are listed first, so that the reader does not miss
    them.
    """
    if change.version is None:
        return "\n  ".join([f"change {change.id}: {change.state}", *map(one_line, change.lines)])
    wallet = change.wallet or "every wallet without its own"
    rows = [
        f"change {change.id}",
        f"  {one_line(change.node)}, {one_line(wallet)}: version {change.version}, {change.state}",
    ]
    ordered = sorted(
        change.changes or (), key=lambda item: item.direction in {"same", "tighter"} and not change.own
    )
    rows += difference_lines(change.direction, ordered)[1:]
    rows += [f"  {line}" for line in destination_lines(change.destinations or ())]
    if change.more_destinations:
        where = "your payee files have" if change.own else "`assent approve` lists before it asks"
        rows.append(f"  and {change.more_destinations:_} more destinations, which {where}")
    if change.own:
        rows.append(f"  agreed: {', '.join(change.consents or ())}")
        rows += [f"  still missing: {requirement}" for requirement in change.missing or ()]
        rows += [f"  {line}" for line in _own_end_lines(change)]
    elif change.earliest_ms is not None and change.state == ChangeState.CANCELLED:
        rows.append(
            f"  without your cancellation, it could take effect from {local_date(change.earliest_ms)}"
        )
    elif change.earliest_ms is not None:
        rows += [f"  {row}" for row in _progress_rows(change)]
    return "\n".join([*rows, *(_answer_rows(change) if with_advice else ())])


def _own_end_lines(change: ChangeShown) -> list[str]:
    lines = list(end_lines(change.end)) if change.end else []
    if change.end and change.end.until_ms is None and change.earliest_ms is not None:
        lines[0] = (
            f"its cooldown ends on {local_date(change.earliest_ms)} at the earliest; "
            "`assent offline export` on an online node says how far it has counted"
        )
    return lines


def after_consent(change: ChangeShown) -> str:
    """Say what another node's change may still wait for, once the reader has consented."""
    consented = replace(change, state=ChangeState.CONSENTED, consents=[*(change.consents or ()), "you"])
    return "\n".join(f"  {row}" for row in _progress_rows(consented))


def _progress_rows(change: ChangeShown) -> Iterator[str]:
    """Yield what is known of another node's change."""
    if change.needs:
        has_consented = change.state == ChangeState.CONSENTED
        yield f"in all, it needs the consent of {' and '.join(change.needs)}{'; you have consented' * has_consented}"
        yield f"agreed so far: {one_line(', '.join(change.consents or ()))}"
    if change.earliest_ms is not None and is_ahead(change.earliest_ms):
        yield f"it takes effect on {local_date(change.earliest_ms)} at the earliest"
    elif change.earliest_ms is not None:
        yield "its cooldown may be over"


def _answer_rows(change: ChangeShown) -> Iterator[str]:
    from cluster.admin.policy.peer_change_words import cancel_lines

    short, can, files = change.id[:16], change.can or (), change.payee_files_needed or ()
    yield from (f"  you have not seen {file}; ask the proposer for it" for file in files)
    if "consent" in can:
        options = "".join(f" --payee-file {file.name}" for file in files)
        yield f"  to answer: `assent approve {short}{options}` or `assent refuse {short}`"
    elif "cancel" in can:
        yield to_stop(change.id, None if change.own else change.earliest_ms)
    yield from (f"  {line}" for line in cancel_lines(change))
