"""What a coordinator says of an export or import, in words that lead on."""

from __future__ import annotations

from cluster.errors import ClusterError, NonceError, NoQuorum, PeerError, Refused, UsageError, Waiting
from cluster.messages.offline import BundleTold, Outcome
from cluster.roster.roster import Roster

_SAYS: dict[Outcome, tuple[type[ClusterError], str]] = {
    Outcome.REFUSED: (Refused, "{who} did not sign; its screen said why"),
    Outcome.ENDED: (NoQuorum, "this request has expired or was refused: ask anew, and export that"),
    Outcome.NONCES_LOST: (
        NonceError,
        "the online nodes have lost their nonces for this bundle (a restart, or sleep): export it again",
    ),
    Outcome.POOL_SHORT: (
        NonceError,
        "two offline devices need pools, and spend by no recovery leaf; too few nonces are known of: {who} "
        "(assent pages two-offline-devices)",
    ),
    Outcome.TOO_LARGE: (UsageError, "this does not fit into one bundle: spend fewer coins at once"),
    Outcome.WHICH_NODE: (UsageError, "say with --to which device it is for: {who}"),
    Outcome.UNKNOWN: (UsageError, "the coordinator has no such open request{open}"),
    Outcome.SENSELESS: (
        UsageError,
        "the coordinator finds that this answer does not fit its request: export again",
    ),
}
_NOT_YET = (Waiting, "too few approve it for a trip to help; waiting for the yes of one or more of: {who}")
_HALF_SIGNED = (Waiting, "the answer is taken; waiting for one or more of: {who}. The same command goes on")


def trouble(told: BundleTold, roster: Roster, *, is_import: bool) -> ClusterError:
    """Why there is no bundle, or no transaction yet."""
    says = _SAYS | {Outcome.AWAITED: _HALF_SIGNED if is_import else _NOT_YET}
    error, text = says.get(told.outcome, (PeerError, "the coordinator answers something else than was asked"))
    listed = f"; open: {', '.join(one.hex()[:16] for one in told.open)}" if told.open else ""
    return error(text.format(who=names(told, roster) or "none", open=listed))


def names(told: BundleTold, roster: Roster) -> str:
    """The nodes that it names."""
    return ", ".join(node.name for node in roster.nodes if node.identity in told.nodes)
