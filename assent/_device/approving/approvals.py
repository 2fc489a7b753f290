"""The owner's decisions on requests, proposed wallets and policy changes at a running node."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec.structs import replace

from assent._client.members.news import members_if_known
from assent.node import Node, Signer
from cluster.admin.control.pending import CopyAwaited, DecisionResult, Matter, RequestShown, WalletProposed
from cluster.errors import AuthenticationError, Refused, StateError, UsageError, Waiting
from cluster.protocol.messages.states import UNPROVEN, Stage
from cluster.protocol.roster.roster import match_words
from policy.judging.tags import ASK_NUMBER

__all__ = [
    "approve_matter",
    "check_approval",
    "check_expected_text",
    "find_matter",
    "hex_prefix",
    "not_yet_approved",
    "only_match",
    "text_to_sign",
    "with_fingerprint",
]


_ADVICE = {
    ASK_NUMBER: "approve again with {number} and the number that the requesting device shows",
    UNPROVEN: "the node continues once enough peers have replied; `assent status` names them and the alternatives",
}
"""Advice for the owner, by verdict code, for the codes that an approval alone does not clear."""


def hex_prefix(text: str, list_command: str, argument: str = "ID") -> str:
    """Return a typed id prefix in lower case. Raise UsageError unless it has 8 to 64 hex digits."""
    prefix = text.lower()
    if not 8 <= len(prefix) <= 64 or set(prefix) - set("0123456789abcdef"):
        raise UsageError(
            f"{argument} must be at least 8 hex digits of an id; `{list_command}` lists the ids",
            code="invalid-id",
        )
    return prefix


def find_matter(node: Node, typed_id: str) -> Matter:
    """Return the request, wallet or policy change with this id, or its first digits. Raise UsageError if unclear."""
    prefix = hex_prefix(typed_id, "assent pending")
    matches = node.find(prefix)
    shown = None if matches else members_if_known(node.datadir)
    if shown is not None and any(change.id.startswith(prefix) for change in shown.changes):
        raise UsageError(
            f"{prefix} is a change of members; answer it with `assent member approve` or `assent member refuse`",
            code="unknown-id",
        )
    return only_match(matches, prefix, "assent pending")


def only_match[T](matches: Sequence[T], prefix: str, list_command: str) -> T:
    """Return the single item found for an id prefix. Raise UsageError if there is none, or several."""
    if not matches:
        raise UsageError(f"this node knows no id {prefix}; `{list_command}` lists the ids", code="unknown-id")
    if len(matches) > 1:
        raise UsageError(f"several ids start with {prefix}; give more digits", code="ambiguous-id")
    return matches[0]


def text_to_sign(entry: object) -> str | None:
    """Return the text of a node's entry if that is a proof, and otherwise None."""
    return entry.proof.text if isinstance(entry, RequestShown) and entry.proof is not None else None


def check_expected_text(text: str | None, expected: str | None, option: str) -> None:
    """Raise UsageError unless the caller expects the `text` that an approval would sign, which is None for no proof."""
    if text == expected:
        return
    if expected is None:
        problem = f"this request signs a text, and is no payment; to approve it, give that text with {option}"
        raise UsageError(problem, code="proof-text-needed")
    problem = "this is no request to sign a text" if text is None else "this request signs another text"
    raise UsageError(
        f"{problem}, so it was not approved; check the id and {option}", code="proof-text-differs"
    )


def with_fingerprint(matter: Matter) -> Matter:
    """Prepare one entry of the `assent pending` list for display.

    For a proposed wallet, add the fingerprint (words that owners compare), computed from its charter. For a
    reminder to verify a backup, drop the charter. Return any other entry unchanged.
    """
    if isinstance(matter, WalletProposed):
        return replace(matter, words=list(match_words("charter", bytes.fromhex(matter.charter))))
    return replace(matter, charter=None) if isinstance(matter, CopyAwaited) else matter


def approve_matter(
    node: Node,
    matter: Matter,
    number: str,
    *,
    get_token: Callable[[], bytes],
    get_signer: Callable[[], Signer],
    accept_unreviewed: bool = False,
) -> DecisionResult:
    """Give the owner's approval to `matter`, a signing request or a proposed wallet that is waiting at the
    node.

    Args:
        number: the request's six-digit verification number, or "".
        get_token: returns the token from `assent unlock`, or b"". It is tried first if the policy allows
            that.
        get_signer: returns a function that signs with the node's key. It is called only if no token was
            accepted.
        accept_unreviewed: as for `Node.approve`.
    """
    if isinstance(matter, RequestShown) and matter.unlocked and (token := get_token()):
        try:
            return node.approve_unlocked(matter.id, token, number=number)
        except AuthenticationError:
            pass  # the token has expired
    return node.approve(matter.id, get_signer(), number=number, accept_unreviewed=accept_unreviewed)


def check_approval(reply: DecisionResult, *, number_option: str = "--number") -> None:
    """Raise an error if the node's `reply` shows that the owner's approval was not enough.

    Raises:
        StateError: the proposed wallet had already failed or been declined.
        Waiting, Refused: the node's policy still does not let it sign the request.
    """
    matter = reply.about
    if matter.state in {Stage.FAILED, Stage.DECLINED}:
        raise StateError(
            "this wallet proposal has already ended; propose the wallet again", code="proposal-ended"
        )
    if isinstance(matter, RequestShown) and matter.decision != "approve":
        raise not_yet_approved(matter.decision, matter.codes, number_option, matter.id)


def not_yet_approved(
    decision: str, tags: Sequence[str], number_option: str = "--number", request_id: str = "ID"
) -> Refused | Waiting:
    """Return the error for when a node has stored its owner's approval, but its policy still does not let it sign."""
    steps = (_ADVICE[tag].format(number=number_option) for tag in tags if tag in _ADVICE)
    advice = "".join(f"; {step}" for step in steps) or f"; `assent explain {request_id[:16]}` shows why"
    text = f"your approval is stored, but this node's verdict is still {decision} ({', '.join(tags)}){advice}"
    return (Refused if decision == "refuse" else Waiting)(text, code="approval-not-enough")
