"""An approver's view of the policy changes on the board, and its consent to or cancellation of them.

The approver trusts only the proposing node's signature and its own comparison of the old and new policy texts.
A coordinator can hide a proposal or withhold a reply, but can forge neither. A consent signs the change
id, which commits to the policy texts.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from cluster.protocol.board.announced_changes import Announced, announcements
from cluster.protocol.board.board import Board
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.states import ChangeState
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.destinations_shown import WalletNames
from cluster.protocol.requests.changes.policy_changes import Reading, ReadTexts, describe_change, read_change
from policy.profile.payee_lists import PayeeLists

MAX_SHOWN = 16
"""The most changes of one node that are shown, since each is costly to analyse."""

RETENTION_MS = 15 * 60_000
"""How long a change that has ended is still shown."""


@dataclass(slots=True, eq=False)
class ChangeView(Announced):
    """A node's policy change as an approver sees it."""

    reading: Reading

    @property
    def ended(self) -> str:
        """How the change has ended, or ""."""
        return "" if (end := self.end) is None else end.code

    @property
    def state(self) -> str:
        """The policy change's status: its outcome if it is over, else this approver's decision, else `pending`."""
        return self.ended or ChangeState.after(self.answered)

    @property
    def heard(self) -> bool:
        """True if the node has confirmed this approver's consent, or the change has ended."""
        return bool(self.ended) or (self.answered is True and self.is_confirmed)

    @property
    def texts(self) -> str:
        """The old and the new profile with their bases, as one text."""
        return "\n".join((self.change.old_text, self.change.old_base, self.change.text, self.change.base))

    def lines(self, name: str) -> tuple[str, ...]:
        """Describe the change for the user. `name` is the node's roster name."""
        version, digest = self.change.version, self.terms.digest.hex()[:16]
        return (f"{name} wants a looser policy: version {version}, {digest}", *describe_change(self.reading))


class PolicyChangeViews:
    """The policy changes of all nodes as one approver sees them. Each is parsed when it is first shown."""

    def __init__(self, board: Board, read: ReadTexts, wallet_names: WalletNames) -> None:
        self._board = board
        self._read = read
        self._wallet_names = wallet_names
        self.wall_ms = 0
        """The time of the device's latest event."""
        self._analysed: dict[bytes, ChangeView | str] = {}

    @property
    def views(self) -> dict[bytes, ChangeView]:
        """The changes that wait or have just ended, by id."""
        return {key: view for key, view in self._shown().items() if isinstance(view, ChangeView)}

    @property
    def unread(self) -> dict[bytes, str]:
        """The error code of each change whose texts are invalid, by id."""
        return {key: code for key, code in self._shown().items() if isinstance(code, str)}

    def rights(self, view: ChangeView) -> list[str]:
        """Return the replies that this approver may still give: any of `consent` and `cancel`."""
        if view.ended or view.answered is False:
            return []
        may_consent = view.answered is None and self._may(view, yes=True)
        return ["consent"] * may_consent + ["cancel"] * self._may(view, yes=False)

    def read_with(self, change_id: bytes, payees: PayeeLists) -> None:
        """Read a change again with payee files, so that its view lists their addresses."""
        view = self.views[change_id]
        view.reading = read_change(view.change, self._read, self._wallet_names, payees)

    def says(self, change_id: bytes, yes: bool, turn: Turn, payees: PayeeLists = ()) -> None:
        """Consent to or cancel a change. Raise ValueError if that is not allowed or is too late.

        A cancellation is final. `payees` are the files whose addresses the approver was shown without `read_with`.
        """
        if (view := self.views.get(change_id)) is None:
            raise ValueError("the change is over and can no longer be answered")
        if view.ended or (yes and view.answered is False):
            raise ValueError(f"the change is {view.state} and can no longer be answered")
        if not self._may(view, yes=yes):
            raise ValueError(
                "the active policy of the node that announced this change does not allow you this reply"
            )
        if view.answered == yes:
            return
        if yes:
            view.reading.require_files(payees)
        view.reply(yes, turn)

    def _may(self, view: ChangeView, *, yes: bool) -> bool:
        return may_send(view.reading.rule, self._board.roster(), self._board.me, yes)

    def _shown(self) -> dict[bytes, ChangeView | str]:
        known = self._analysed
        self._analysed = {it.terms.id: known.get(it.terms.id) or self._analyse(it) for it in self._listed()}
        return self._analysed

    def _listed(self) -> Iterator[Announced]:
        since_ms = self.wall_ms - RETENTION_MS
        for node in self._board.roster().nodes:
            changes = announcements(self._board, node.identity, self.wall_ms)
            ended = [it for it in changes if any(end.statement.signed_ms >= since_ms for end in it.ends)]
            yield from [*ended, *(it for it in changes if not it.ends)][-MAX_SHOWN:]

    def _analyse(self, announced: Announced) -> ChangeView | str:
        try:
            reading = read_change(announced.change, self._read, self._wallet_names)
        except BadMessage as bad:
            return bad.code
        return ChangeView(self._board, announced.terms, announced.change, announced.until_ms, reading)
