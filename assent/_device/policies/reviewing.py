"""Show a node's owner every destination of a policy change, with the payee files that they were sent, and consent."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from msgspec.structs import replace

from assent._device.policies.profile_files import AddressLeftOut
from assent.events import Progress, ignore
from assent.node import Node, Signer
from cluster.admin.control.pending import ChangeShown, DecisionResult
from cluster.errors import StateError, one_line
from cluster.io.settings.files import profile_of_texts
from cluster.io.settings.payee_files import payee_list, read_payees
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.requests.changes.changed_destinations import ChangedDestinations
from cluster.protocol.requests.changes.destinations_shown import destination_lines
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from taproot import Network

__all__ = ["Reviewed", "consent_to", "read_payee_files", "require_consent_wanted", "review_change"]


@dataclass(frozen=True, slots=True)
class Reviewed:
    """A policy change with all its destinations, and the payee files that the node must be shown with a consent."""

    change: ChangeShown
    payees: PayeeLists = NO_PAYEES
    was_long: bool = False


def read_payee_files(
    paths: Iterable[Path], network: str, progress: Progress, texts: str | None = None
) -> PayeeLists:
    """Read payee files. Raise ConfigError if one is invalid, and UsageError if the profiles `texts` do not name it."""

    def warn(warning: str) -> None:
        progress(AddressLeftOut(warning))

    lists = dict(payee_list(read_payees(path, Network(network), warn), str(path), texts) for path in paths)
    return tuple(lists.items())


def review_change(
    node: Node, change: ChangeShown, files: Iterable[Path] = (), progress: Progress = ignore
) -> Reviewed:
    """Complete the destinations of a change, which a node's reply may lack, with those in the payee `files`."""
    files = tuple(files)
    is_whole = change.destinations is not None and not (change.more_destinations or change.payee_files_needed)
    if change.version is None or change.direction == "unreadable" or (is_whole and not files):
        return Reviewed(change)
    texts = node.change_texts(change.id)
    old_text, new_text = f"{texts.old_text}\n{texts.old_base}", f"{texts.text}\n{texts.base}"
    lists = (
        *node.payee_lists(),
        *read_payee_files(files, node.datadir.network, progress, old_text + new_text),
    )
    found = ChangedDestinations(
        profile_of_texts(texts.old_text, texts.old_base, lists),
        profile_of_texts(texts.text, texts.base, lists),
        old_text,
        new_text,
        node.wallet_name,
    )
    if change.own and found.files_needed:  # only the node holds the files of its own proposal
        return Reviewed(change)
    destinations, needed = list(found), {file.digest for file in change.payee_files_needed or ()}
    lines = [f"{difference.direction}: {difference.text}" for difference in change.changes or ()]
    whole = replace(
        change,
        destinations=destinations,
        more_destinations=0,
        payee_files_needed=found.files_needed or None,
        lines=[*lines, *destination_lines(destinations)],
    )
    payees = tuple(dict(entry for entry in lists if entry[0].hex() in needed).items())
    return Reviewed(whole, payees, bool(change.more_destinations))


def require_consent_wanted(change: ChangeShown, *, at_approver: bool = False) -> None:
    """Raise StateError if this device cannot consent to `change`, or has not seen the addresses of its payee file.

    Call it before asking. A consent may be repeated.
    """
    may_try = (
        change.state in {ChangeState.CONSENTED, ChangeState.UNREADABLE} or change.direction == "unreadable"
    )
    if "consent" not in (change.can or ()) and not may_try:
        if change.state != ChangeState.PENDING:
            why = f"the change is {change.state.replace('-', ' ')}, so it can no longer be approved"
        elif change.own:
            why = "this node's own change has your consent already; `assent policy changes` shows what it waits for"
        else:
            why = f"the policy of {one_line(change.node)} does not ask for your consent, so none was sent"
        if at_approver:
            raise StateError(why, code="reply-not-allowed")
        raise StateError(why, code="command-not-applicable")
    if change.payee_files_needed and "consent" in (change.can or ()):
        file = change.payee_files_needed[0]
        raise StateError(
            f"you have not seen the addresses in {file}; ask the owner of {one_line(change.node)} for it, and run "
            f"`assent approve {change.id[:16]} --payee-file {file.name}`",
            code="payee-file-needed",
        )


def consent_to(node: Node, reviewed: Reviewed, signer: Signer) -> DecisionResult:
    """Consent to a change whose destinations the owner has been shown."""
    return node.consent(reviewed.change.id, signer, payees=reviewed.payees, has_read_all=reviewed.was_long)
