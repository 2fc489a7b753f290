"""Builds the error that a user sees when an export to, or import from, an air-gapped signer fails."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from cluster.errors import (
    ClusterError,
    NonceError,
    NoQuorum,
    PeerError,
    Refused,
    UsageError,
    Waiting,
    one_line,
)
from cluster.protocol.messages.spending.offline import BundleReply, Outcome
from cluster.protocol.roster.roster import Roster

_ERRORS: dict[Outcome, tuple[Callable[[str], ClusterError], str]] = {
    Outcome.REFUSED: (Refused, "{who} did not sign; the reason is on that device's screen"),
    Outcome.ENDED: (NoQuorum, "this request has expired or was refused; make a new request and export that"),
    Outcome.NONCES_LOST: (
        NonceError,
        "the online nodes lost their nonces for this bundle after a restart, a sleep or a change of members",
    ),
    Outcome.TOO_LARGE: (UsageError, "the request is too large for one bundle; spend fewer coins at once"),
    Outcome.WHICH_NODE: (
        partial(UsageError, code="missing-option"),
        "choose the device with --to: {who} (and any other that must sign with --with)",
    ),
    Outcome.UNKNOWN: (
        partial(UsageError, code="unknown-id"),
        "the coordinator has no such open request{open}",
    ),
    Outcome.SENSELESS: (
        UsageError,
        "the air-gapped signer's answer does not match the coordinator's request; export again",
    ),
}
_NOT_YET = (
    partial(Waiting, code="awaiting-approval"),
    "too few approvals to export a bundle; waiting for the approval of one or more of: {who}",
)
_NO_QUORUM = (
    "the approving nodes' policies accept no quorum with this signer now, so a round trip would not help; "
    "`assent pending` says who must still act"
)
_HALF_SIGNED = (
    Waiting,
    "the answer was imported; waiting for one or more of: {who}, which can use it unless it has restarted or locked "
    "since the export",
)
_AGAIN = {Outcome.NONCES_LOST: "export it again", Outcome.AWAITED: "run the same command again to resume"}


def bundle_error(reply: BundleReply, roster: Roster, *, is_import: bool) -> ClusterError:
    """Return the user-facing error for a failed export to, or import from, an air-gapped signer."""
    errors = _ERRORS | {Outcome.AWAITED: _HALF_SIGNED if is_import else _NOT_YET}
    error, text = errors.get(reply.outcome, (PeerError, "unexpected reply from the coordinator"))
    if reply.outcome is Outcome.AWAITED and not is_import and not reply.nodes:
        text = _NO_QUORUM
    listed = f"; open: {', '.join(one.hex()[:16] for one in reply.open)}" if reply.open else ""
    cause = text.format(who=names(reply, roster) or "none", open=listed)
    if reply.outcome not in _AGAIN or (reply.outcome is Outcome.AWAITED and not is_import):
        return error(cause)
    repeatable = error(f"{cause}; {_AGAIN[reply.outcome]}")
    repeatable.facts = {"cause": one_line(cause)}
    return repeatable


def names(reply: BundleReply, roster: Roster) -> str:
    """Return the comma-separated names of the nodes that the reply lists."""
    return ", ".join(name for key, name in signer_names(roster).items() if key in reply.nodes)


def signer_names(roster: Roster) -> dict[bytes, str]:
    """Return the name of each node that can get a bundle. One whose successor has its name is called `NAME.old`."""
    named: dict[bytes, str] = {}
    for node in (*roster.nodes, *roster.leaving):
        named[node.identity] = node.name
        while list(named.values()).count(named[node.identity]) > 1:
            named[node.identity] += ".old"
    return named
