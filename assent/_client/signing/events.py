"""Progress events of a signing request."""

from __future__ import annotations

from collections.abc import Collection
from typing import ClassVar

from assent._client.signing.awaited_words import (
    awaited_line,
    budget_text,
    carry_advice,
    lacking_view,
)
from assent.events import Event, Level
from cluster.admin.dates import local_date
from cluster.errors import one_line
from cluster.protocol.machine.clock_skew import format_skew
from cluster.protocol.records.client.payment_terms import PaymentCondition
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.still_needed import BudgetsUsed
from cluster.protocol.requests.subject import request_number
from policy.judging.tags import APPROVER_CODES, NODE_BEHIND, awaits_chain, needs_owner

ABSENCES = {
    "unreachable": "cannot be reached",
    "version-mismatch": "runs another release",
    "not-asked": "not asked, as the others are enough",
}
"""Descriptions of a node that gave no verdict, by the reachability that the coordinator reports."""

"""The verdict codes with which a node asks for the roster's approvers instead of its owner."""

IN_THE_APP = "approve it in the app"
"""What a phone's owner does instead of running `assent approve`."""


def with_codes(text: str, codes: Collection[str]) -> str:
    """Append verdict codes to `text` in parentheses, if there are any."""
    return f"{text} ({', '.join(codes)})" if codes else text


def approval_advice(node: str, codes: Collection[str], request_id: bytes, *, is_phone: bool = False) -> str:
    """Return who must approve a request for `node`, and how."""
    command = f"run `assent approve {_short(request_id)}`"
    if not APPROVER_CODES & set(codes):
        return f"{node}'s owner: {IN_THE_APP if is_phone else command} on {node}"
    if not needs_owner(codes):
        return f"the approvers in {node}'s policy: {command} on each approver's device"
    owner = f"{IN_THE_APP} on {node}, and {command}" if is_phone else f"{command} on {node} and"
    return f"{node}'s owner and the approvers in its policy: {owner} on each approver's device"


def _short(request_id: bytes) -> str:
    return request_id.hex()[:16]


class SignatureReused(Event, frozen=True):
    """The same request was signed earlier, so no node is asked."""

    def describe(self) -> str:
        """Return a message that an earlier signature is being reused."""
        return "this was signed before; reusing the signature"


class NoteAttached(Event, frozen=True):
    """The request carries a note, which owners will see marked as unverified."""

    note: str

    def describe(self) -> str:
        """Return a line with the request's note, escaped and marked as unverified."""
        return f"  note “{one_line(self.note)}” (unverified)"


class SwapCheckSkipped(Event, frozen=True):
    """Event: a PSBT was not checked for payments to Lightning swaps, because the wallet's database did not open."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a warning that the PSBT was not checked for Lightning swaps, with the reason."""
        return f"cannot check whether this PSBT funds a swap: {self.reason}"


class RequestSent(Event, frozen=True):
    """A new signing request was stored and sent."""

    level: ClassVar[Level] = Level.DETAIL
    request_id: bytes

    def describe(self) -> str:
        """Return a message that the request was sent, with its short id."""
        return f"sent request {_short(self.request_id)} to the coordinator"


class RequestResumed(Event, frozen=True):
    """An identical request is still open, so it is sent again instead of a new one."""

    request_id: bytes

    def describe(self) -> str:
        """Return a message that the same request is being sent again, with its short id."""
        return f"asking again for the same request, {_short(self.request_id)}"


class RequestIdentified(Event, frozen=True):
    """Event: shows a signing request's id and four words derived from it, because a node has not approved at
    once.

    The node's owner compares them to be sure of approving the right request.
    """

    request_id: bytes

    def describe(self) -> str:
        """Return the request's id and the four words derived from it, which the approving device shows too."""
        return f"request {_short(self.request_id)}\n  match words: {request_words(self.request_id)}"


class RequestSigned(Event, frozen=True):
    """Enough nodes approved and signed the request."""

    level: ClassVar[Level] = Level.APPROVAL
    approvers: tuple[str, ...]

    def describe(self) -> str:
        """Return the names of the nodes that approved."""
        return f"approved by {', '.join(self.approvers) or 'enough nodes'}"


class NodeApproved(Event, frozen=True):
    """A node approved the request."""

    level: ClassVar[Level] = Level.DETAIL
    node: str

    def describe(self) -> str:
        """Return a line that says which node approves."""
        return f"  {self.node}: approves"


class ApprovalGiven(NodeApproved, frozen=True):
    """Event: a node has approved a signing request after first waiting for a person's approval or for a delay."""

    level: ClassVar[Level] = Level.APPROVAL


class NodeRefused(Event, frozen=True):
    """A node refused the request. The others may still be enough to sign."""

    level: ClassVar[Level] = Level.REFUSAL
    node: str
    codes: tuple[str, ...]

    def describe(self) -> str:
        """Return a line that says which node refuses, with its verdict's reason codes."""
        return with_codes(f"  {self.node}: refuses", self.codes)


class ApprovalAwaited(Event, frozen=True):
    """A node's policy requires the approval of its owner or of the roster's approvers."""

    level: ClassVar[Level] = Level.WARNING
    node: str
    codes: tuple[str, ...]
    request_id: bytes
    is_phone: bool = False

    def describe(self) -> str:
        """Return a message that says who must approve the request, and how."""
        return (
            f"waiting for {approval_advice(self.node, self.codes, self.request_id, is_phone=self.is_phone)}"
        )


class RepeatReported(Event, frozen=True):
    """A node has signed the same amount to the same payee within 30 days, in the request that `earlier` begins."""

    level: ClassVar[Level] = Level.WARNING
    earlier: str

    def describe(self) -> str:
        """Return a warning that the bill may be paid already."""
        return (
            f"REPEAT: the same amount went to this payee in request {self.earlier}; if this is the same bill, "
            "stop this payment with `assent cancel`"
        )


class NodeHolds(Event, frozen=True):
    """A node has not approved yet, but its owner need not act."""

    level: ClassVar[Level] = Level.DETAIL
    node: str
    status: str

    def describe(self) -> str:
        """Return a line with the node's name and its verdict."""
        return f"  {self.node}: {self.status}"


class ActsAwaited(Event, frozen=True):
    """People must still approve a request before it expires. `command` is what the approvers among them run."""

    level: ClassVar[Level] = Level.WARNING
    acts: str
    expires_at_ms: int
    command: str = ""
    condition: PaymentCondition | None = None

    def describe(self) -> str:
        """Return who must still act, by when, and how."""
        how = f" (approvers {self.command} on their own devices)" if self.command else ""
        return (
            awaited_line(self.acts, self.condition, f"still needed by {local_date(self.expires_at_ms)}") + how
        )


class BudgetsUsedUp(Event, frozen=True):
    """Nodes report that a used-up budget makes them demand more than usual."""

    level: ClassVar[Level] = Level.WARNING
    used: BudgetsUsed

    def describe(self) -> str:
        """Return which nodes do, and until when."""
        return budget_text(self.used)


class ApprovalsMissing(Event, frozen=True):
    """Too few nodes have approved a request so far: `given` have, and `needed` must."""

    level: ClassVar[Level] = Level.WARNING
    given: int
    needed: int

    def describe(self) -> str:
        """Return how many more nodes must approve."""
        missing = self.needed - self.given
        return f"{missing} more node{'s' * (missing > 1)} must approve ({self.given} of {self.needed} so far)"


class NodeDelays(Event, frozen=True):
    """A node will not approve yet, for example because its policy imposes a delay."""

    level: ClassVar[Level] = Level.WARNING
    node: str
    codes: tuple[str, ...]
    request_id: bytes
    is_phone: bool = False

    def describe(self) -> str:
        """Return the node's name and where the delay is explained."""
        if NODE_BEHIND in self.codes:
            return (
                f"{self.node} waits until its coordinators have told it what it missed; that needs no action"
            )
        command = "doctor" if awaits_chain(self.codes) else f"explain {_short(self.request_id)}"
        look = "open the app" if self.is_phone else f"run `assent {command}`"
        if awaits_chain(self.codes):
            waits = with_codes(f"{self.node} waits for {lacking_view(self.codes)}", self.codes)
            return f"{waits}; if this takes more than a minute, {look} on {self.node}"
        return f"waiting for {with_codes(self.node, self.codes)}: {look} on {self.node} to see why"


class SignersAwaited(Event, frozen=True):
    """A policy wants `nodes` among the signers until `until_ms`, after which others can sign (`quorum.or_after`)."""

    level: ClassVar[Level] = Level.WARNING
    nodes: tuple[str, ...]
    until_ms: int

    def describe(self) -> str:
        """Return whom the payment waits for, until when, and what happens then."""
        return (
            f"waiting for {' and '.join(self.nodes)} until {local_date(self.until_ms)}; then other devices can sign "
            f"instead, unless {' or '.join(self.nodes)} rejects it (a computer counts this time only while it runs, "
            "so leave on those that will sign)"
        )


class RoundTripNeeded(Event, frozen=True):
    """An air-gapped signer must sign the request."""

    level: ClassVar[Level] = Level.WARNING
    request_id: bytes

    def describe(self) -> str:
        """Return the command that takes the request there."""
        return f"to take it to the air-gapped signer, {carry_advice(self.request_id.hex())}"


class NodeAbsent(Event, frozen=True):
    """Event: a node has not answered a signing request. `reach` is its connection state, such as `unreachable`."""

    level: ClassVar[Level] = Level.DETAIL
    node: str
    reach: str

    def describe(self) -> str:
        """Return a line that names the node and says why it gave no verdict."""
        return f"  {self.node}: {ABSENCES.get(self.reach, 'has not answered')}"


class NodesAwaited(Event, frozen=True):
    """The request cannot be signed until at least one of these unreachable nodes connects."""

    level: ClassVar[Level] = Level.WARNING
    nodes: tuple[str, ...]
    phones: tuple[str, ...] = ()

    def describe(self) -> str:
        """Return a message that names the unreachable nodes and says how to reach each kind of device."""
        ways = [f"open the app on {' or '.join(self.phones) or 'a phone'}"]
        if len(self.phones) < len(self.nodes):
            ways.append(
                "run `assent run` on an online computer; an air-gapped signer stays offline, and needs "
                "`assent offline export` here"
            )
        return f"waiting for {' or '.join(self.nodes)} to connect: {', or '.join(ways)}"


class NodeIncompatible(NodeAbsent, frozen=True):
    """A node cannot take part because it runs another release."""

    level: ClassVar[Level] = Level.WARNING


class NodeMisbehaved(Event, frozen=True):
    """The coordinator claims that a node sent an invalid partial signature."""

    level: ClassVar[Level] = Level.REFUSAL
    node: str

    def describe(self) -> str:
        """Return a warning that, according to the coordinator, the node's partial signature was invalid."""
        return f"  {self.node}: MISBEHAVED (an invalid partial signature), according to the coordinator"


class ClockWrong(Event, frozen=True):
    """A node's clock is `off_ms` ahead of this device's (behind if negative), so its messages are ignored."""

    level: ClassVar[Level] = Level.WARNING
    node: str
    off_ms: int

    def describe(self) -> str:
        """Return a line that names the node and says how far off its clock is."""
        return f"  {self.node}: its clock is {format_skew(self.off_ms)}; correct it on that device"


class NodeReported(Event, frozen=True):
    """A node's verdict or reachability changed."""

    node: str
    status: str

    def describe(self) -> str:
        """Return a line with the node's name and its new verdict or reachability."""
        return f"  {self.node}: {self.status}"


class NumberNeeded(Event, frozen=True):
    """Event: shows the requester a six-digit number that a node's owner may have to type to approve the
    request.

    `is_certain` is True if a node has already said that it requires the number.
    """

    request_id: bytes
    is_certain: bool

    def describe(self) -> str:
        """Return the message that shows the request's six-digit number."""
        number = request_number(self.request_id)
        if self.is_certain:
            return f"  the owner must type this number: `assent approve {_short(self.request_id)} --number {number}`"
        return f"  verification number: {number} (needed only if `assent approve` asks for it)"


class RemedyKnown(Event, frozen=True):
    """Event: advice on fixing a problem that blocks a node from signing, and that approving would not solve."""

    level: ClassVar[Level] = Level.WARNING
    remedy: str

    def describe(self) -> str:
        """Return a line that tells the user how to fix what keeps the node from signing."""
        return f"  {self.remedy}"


class CoordinatorNotNotified(Event, frozen=True):
    """An external co-signer finished a transaction, but the coordinator did not acknowledge it."""

    level: ClassVar[Level] = Level.WARNING

    def describe(self) -> str:
        """Return a message that the coordinator did not answer, and that importing the PSBT again will retry."""
        return "the coordinator did not answer; import the PSBT again to notify the nodes"
