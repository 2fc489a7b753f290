"""An approver's view of the policy changes that nodes announce, and its consent to or cancellation of them.

The approver trusts only the announcing node's signature and its own comparison of the old and new policy texts.
A coordinator can hide an announcement or withhold a reply, but can forge neither. A consent signs the change
id, which commits to the policy texts.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from cluster.devices.failover import Failover
from cluster.protocol.machine.pacing import ATTENDED_PAUSE_MS, Backoff
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.kinds import (
    ChangeList,
    Kind,
    PolicyChange,
    PolicyConsent,
    PolicyEnded,
    PolicyReceipt,
    PolicyRelay,
    StatusQuery,
)
from cluster.protocol.messages.policies import CANCELLABLE_MS, MAX_ANNOUNCED, OpenChange
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.records.changes import ChangeAnswered
from cluster.protocol.requests.approvals import PERSON_LIFE_MS, check_cluster, open_relayed
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.policy_changes import (
    Reading,
    ReadTexts,
    Terms,
    describe_change,
    read_change,
    terms_of,
)
from cluster.protocol.roster.roster import Roster
from policy.profile.payee_lists import PayeeLists

_CARRIED = frozenset({Kind.POLICY_CHANGE, Kind.POLICY_ENDED, Kind.POLICY_RECEIPT})

_INVALID = frozenset({"change-text", "change-digest"})
"""The faults of an announcement that fetching it again cannot mend."""

MAX_FETCHED = 4
"""The maximum number of announcements to fetch at once. Each can be 512 kB."""


@dataclass(slots=True)
class ChangeView:
    """A node's policy change as an approver sees it. `kept` is True once the node has confirmed their consent."""

    terms: Terms
    change: PolicyChange
    reading: Reading
    until_ms: int
    answered: bool | None = None
    ended: str = ""
    by: bytes = b""
    kept: bool = False
    is_expired: bool = False
    """True if the announcement has expired. The change can then be cancelled, but gets no new consent."""

    @property
    def state(self) -> str:
        """The policy change's status: its outcome if it is over, else this approver's decision, else `pending`."""
        return self.ended or ChangeState.after(self.answered)

    @property
    def heard(self) -> bool:
        """True if the node has confirmed this approver's latest reply, or the change has ended."""
        return bool(self.ended) or (self.answered is True and self.kept)

    @property
    def texts(self) -> str:
        """The old and the new profile with their bases, as one text."""
        return "\n".join((self.change.old_text, self.change.old_base, self.change.text, self.change.base))

    def lines(self, name: str) -> tuple[str, ...]:
        """Describe the change for the user. `name` is the node's roster name."""
        version, digest = self.change.version, self.terms.digest.hex()[:16]
        return (f"{name} wants a looser policy: version {version}, {digest}", *describe_change(self.reading))


class PolicyChangeViews:
    """The policy changes of all nodes as one approver sees them, and that approver's replies."""

    def __init__(
        self, roster: Roster, me: bytes, turning: Failover, read: ReadTexts, answers: Mapping[bytes, bool]
    ) -> None:
        """Start with no changes fetched. `answers` holds the approver's stored replies, by change id."""
        self._roster = roster
        self._me = me
        self._turning = turning
        self._read = read
        self._asked = False
        self._fetches: dict[bytes, Backoff] = {}
        self._answers = answers
        self._replies: dict[bytes, Backoff] = {}
        self.listed: tuple[OpenChange, ...] | None = None
        self.has_listed = False
        self._listed_by: dict[bytes, set[bytes]] = {}
        self.wanted: set[bytes] | None = None
        self._readings: dict[bytes, Reading] = {}
        self._ends: dict[tuple[bytes, bytes], PolicyEnded] = {}
        self._receipts: set[tuple[bytes, bytes]] = set()
        self.views: dict[bytes, ChangeView] = {}
        self.unread: dict[bytes, str] = {}

    # The approver's actions.

    def look(self, wanted: Iterable[bytes] | None, turn: Turn) -> None:
        """Refresh the list of announced changes and fetch those with ids in `wanted`, or all if it is None."""
        self._asked, self.listed = True, None
        self.wanted = None if wanted is None else set(wanted)
        self.views.clear()
        self.unread.clear()
        self._fetches.clear()
        self._replies.clear()
        self.ask(turn)

    def poll(self, turn: Turn) -> None:
        """Ask for the list and for news of the fetched changes, which stay in view. Repeat unconfirmed replies once."""
        self._asked, self.wanted = True, None
        self.unread = {key: code for key, code in self.unread.items() if code in _INVALID}
        self._query(b"", self._turning.current, turn)
        for change_id, view in list(self.views.items()):
            if not any(change_id in listed for listed in self._listed_by.values()):
                del self.views[change_id]
            elif not view.ended:
                if view.answered is not None and not view.heard:
                    self._send(view, turn)
                self._query(change_id, self._turning.current, turn)
        self._replies.clear()

    def rights(self, view: ChangeView) -> list[str]:
        """Return the replies that this approver may still give: any of `consent` and `cancel`."""
        if view.ended or view.answered is False:
            return []
        may_consent = (
            view.answered is None
            and not view.is_expired
            and may_send(view.reading.rule, self._roster, self._me, True)
        )
        return ["consent"] * may_consent + ["cancel"] * may_send(
            view.reading.rule, self._roster, self._me, False
        )

    def read_with(self, change_id: bytes, payees: PayeeLists) -> None:
        """Read a fetched change again with payee files, so that its view lists their addresses."""
        view = self.views[change_id]
        view.reading = self._readings[change_id] = read_change(view.change, self._read, payees)

    def says(self, change_id: bytes, yes: bool, turn: Turn, payees: PayeeLists = ()) -> None:
        """Consent to or cancel a fetched change. Raise ValueError if that is not allowed or is too late.

        A reply may be repeated, in case a coordinator dropped it. A cancellation is final. `payees` are the
        files whose addresses the approver was shown without `read_with`.
        """
        view = self.views[change_id]
        if view.ended or (yes and view.answered is False):
            raise ValueError(f"the change is {view.state} and can no longer be answered")
        if not may_send(view.reading.rule, self._roster, self._me, yes):
            raise ValueError(
                "the active policy of the node that announced this change does not allow you this reply"
            )
        if yes and view.is_expired and view.answered is None:
            raise ValueError(
                "the announcement has expired; switch its node on before you consent, or cancel it"
            )
        if view.answered != yes:
            if yes:
                view.reading.require_files(payees)
            turn.store(ChangeAnswered(turn.now.wall_ms, change_id, yes), view.terms.wallet_id)
        view.answered = yes
        self._receipts.discard((view.terms.node, change_id))
        view.kept = False
        self._send(view, turn)

    def _send(self, view: ChangeView, turn: Turn) -> None:
        assert view.answered is not None
        backoff = self._replies.setdefault(view.terms.id, Backoff(longest_ms=ATTENDED_PAUSE_MS))
        if not view.answered:  # a cancellation keeps its pace
            backoff.reset()
        backoff.sent(turn.now.monotonic_ms)
        for coordinator in self._turning.all:
            turn.send(
                Kind.POLICY_CONSENT,
                coordinator,
                PolicyConsent(view.terms.node, view.terms.id, view.answered),
                wallet_id=view.terms.wallet_id,
                # A long lifetime is safe, as it commits to one change, and keeps a slow clock from expiring it.
                life_ms=PERSON_LIFE_MS,
            )

    # Fetching and retries.

    @property
    def is_loaded(self) -> bool:
        """True once the coordinator has listed the policy changes and each wanted one was fetched or found invalid."""
        return self.listed is not None and not self._missing()

    def reconnected(self) -> None:
        """End the pauses before queries and replies are repeated."""
        for backoff in (*self._fetches.values(), *self._replies.values()):
            backoff.reset()

    def ask(self, turn: Turn) -> None:
        """Fetch missing policy changes and resend the approver's unconfirmed replies, each after its pause."""
        now_ms = turn.now.monotonic_ms
        missing = [entry.change_id for entry in self._missing()]
        wanted = [] if not self._asked else [b""] if self.listed is None else missing
        for change_id in wanted[:MAX_FETCHED]:
            backoff = self._fetches.setdefault(change_id, Backoff(longest_ms=ATTENDED_PAUSE_MS))
            if backoff.is_due(now_ms):
                backoff.sent(now_ms)
                self._query(change_id, self._turning.current, turn)
        for change_id, backoff in self._replies.items():
            view = self.views[change_id]
            if not view.heard and backoff.is_due(now_ms):
                self._send(view, turn)
                for coordinator in self._turning.all:
                    self._query(change_id, coordinator, turn)

    @staticmethod
    def _query(change_id: bytes, coordinator: bytes, turn: Turn) -> None:
        if change_id:
            turn.send(Kind.STATUS_QUERY, coordinator, StatusQuery("change"), request_id=change_id)
        else:
            turn.send(Kind.STATUS_QUERY, coordinator, StatusQuery("changes"))

    def _missing(self) -> list[OpenChange]:
        return [
            entry
            for entry in self.listed or ()
            if entry.change_id not in self.views
            and entry.change_id not in self.unread
            and (self.wanted is None or entry.change_id in self.wanted)
        ]

    # Messages from the coordinator.

    def receive_list(self, listing: ChangeList) -> None:
        """Store the list of policy changes, keeping at most MAX_ANNOUNCED per node because each is costly to
        analyse.
        """
        of_node: dict[bytes, dict[bytes, OpenChange]] = {node.identity: {} for node in self._roster.nodes}
        for entry in listing.changes:
            theirs = of_node.get(entry.node)
            if theirs is not None and len(theirs) < MAX_ANNOUNCED:
                theirs[entry.change_id] = entry
        self.has_listed = True
        self.listed = tuple(entry for theirs in of_node.values() for entry in theirs.values())
        self._listed_by[self._turning.current] = {entry.change_id for entry in self.listed}

    def asked_for(self, change_id: bytes) -> bool:
        """Return True if the coordinator listed this change."""
        return any(entry.change_id == change_id for entry in self.listed or ())

    def receive_unknown(self, change_id: bytes, code: str) -> None:
        """Mark a listed policy change as unavailable, for reason `code`. Do nothing if it was already downloaded."""
        if change_id not in self.views:
            self.unread[change_id] = code

    def receive(self, relay: PolicyRelay, now_ms: int) -> None:
        """Handle a node's relayed message about its policy change, or raise BadMessage. `now_ms` is wall-clock time."""
        message = open_relayed(relay, _CARRIED, "a policy message for an approver")
        check_cluster(message, self._roster)
        match message.body:
            case PolicyChange():
                self._receive_change(message, now_ms)
            case PolicyEnded() as ended:
                self._ends.setdefault(self._change_key(message, ended.change_id), ended)
                self._update_view(ended.change_id)
            case PolicyReceipt() as receipt:
                key = self._change_key(message, receipt.change_id)
                if receipt.person != self._me:
                    raise BadMessage("change-receipt", "the receipt is for another approver")
                self._receipts.add(key)
                self._update_view(receipt.change_id)
            case _:
                raise AssertionError("open_relayed returned an unexpected message kind")

    def _receive_change(self, message: Message, now_ms: int) -> None:
        """Verify and store a fetched policy change announcement. The costly comparison of its policy texts is
        cached.
        """
        terms = terms_of(message)
        assert isinstance(message.body, PolicyChange)
        if self._roster.node(terms.node) is None:
            raise BadMessage("change-stranger", "the announcement is not from a node")
        known = self.views.get(terms.id)
        if known is not None:
            known.change, known.until_ms = message.body, max(known.until_ms, message.header.expires_at_ms)
            known.is_expired = known.until_ms < now_ms
            return
        if (terms.id, terms.node) not in {(entry.change_id, entry.node) for entry in self._missing()}:
            raise BadMessage("change-id", "the announcement is not one that was requested")
        try:
            if message.header.expires_at_ms + CANCELLABLE_MS < now_ms:
                raise BadMessage("change-expired", "the announcement has expired, or the clocks disagree")
            reading = self._readings.get(terms.id) or read_change(message.body, self._read)
        except BadMessage as bad:
            self.unread[terms.id] = bad.code
            raise
        self._readings[terms.id] = reading
        answered = self._answers.get(terms.id)
        self.views[terms.id] = ChangeView(
            terms,
            message.body,
            reading,
            message.header.expires_at_ms,
            answered,
            is_expired=message.header.expires_at_ms < now_ms,
        )
        self._update_view(terms.id)

    def _change_key(self, message: Message, change_id: bytes) -> tuple[bytes, bytes]:
        """Return (sender, `change_id`) as a lookup key. Raise BadMessage if that node has no such change listed."""
        key = (message.header.sender, change_id)
        if key not in {(entry.node, entry.change_id) for entry in self.listed or ()}:
            raise BadMessage("change-node", "the coordinator did not list this policy change for its sender")
        return key

    def _update_view(self, change_id: bytes) -> None:
        """Refresh the view of a policy change with the node's latest news: consent received, or change ended."""
        view = self.views.get(change_id)
        if view is None:
            return
        key = (view.terms.node, change_id)
        view.kept = key in self._receipts
        ended = self._ends.get(key)
        if ended is not None:
            view.ended, view.by = ended.code, ended.by
