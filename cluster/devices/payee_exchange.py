"""An approver's or client's view of the proposed payees, which it fetches from the coordinators and verifies itself."""

from __future__ import annotations

from cluster.devices.greetings import Greetings
from cluster.protocol.machine.payee_sync import PayeeSync
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.payees import PayeeReply, PayeeState
from cluster.protocol.records.payees import PayeeStatement
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_drafts import Draft
from cluster.protocol.requests.payee_proposals import Action, rule_in
from cluster.protocol.requests.payee_words import title
from cluster.protocol.roster.roster import Roster


class PayeeExchange(PayeeSync):
    """Exchanges dossiers once `look` has been called. A device stores only its own statements, with their proposals."""

    def __init__(self, me: bytes, greetings: Greetings) -> None:
        super().__init__(me)
        self._greetings = greetings
        self._is_wanted = False
        self.proposed: Dossier | None = None
        """The proposal that this device made or joined last."""

    def look(self) -> None:
        """Ask the coordinators again."""
        self._is_wanted = True
        self.links.clear()

    def is_loaded(self, coordinator: bytes) -> bool:
        """Return True if this device and a coordinator have read each other's dossiers."""
        link = self.links.get(coordinator)
        return link is not None and link.is_level(list(self.book.dossiers.values()))

    @property
    def carriers(self) -> dict[bytes, bytes]:
        """The boot ids of the coordinators that have greeted."""
        return self._greetings.boot_ids()

    def carry(self, message: Message, roster: Roster, turn: Turn) -> None:
        """Take what is new and valid in a coordinator's message, unless it answers another process of this device."""

        def take(news: list[Message]) -> None:
            for statement in news:
                self.book.add(statement)

        if self._is_wanted:
            self.receive(message, roster, turn, take)
            self.book.forget(turn.now.wall_ms, lambda dossier: dossier.is_lasting(roster))

    def send(self, turn: Turn) -> None:
        """Send each coordinator what it lacks, or ask it for what this device lacks."""
        for coordinator, boot_id in self.carriers.items() if self._is_wanted else ():
            self.link(coordinator, boot_id).send(coordinator, list(self.book.dossiers.values()), turn)

    def rights(self, dossier: Dossier, roster: Roster, wall_ms: int) -> list[str]:
        """Return how this approver may reply: `consent`, `cancel`, both or none. Each node checks that again."""
        said, is_withdrawn = dossier.replies.get(self.me), not dossier.replies[dossier.proposer]
        has_ended = is_withdrawn or not any(dossier.is_open_at(node.identity) for node in roster.nodes)
        if said is False or has_ended or dossier.proposal.expires_at_ms <= wall_ms:
            return []
        rules = [rule_in(report) for report in dossier.receipts()]
        if dossier.kind is Action.REMOVE:  # only a node's owner and the proposer can stop one that waits
            may_remove = not rules or any(may_send(rule, roster, self.me, yes=False) for rule in rules)
            return ["consent"] * (may_remove and said is None) + ["cancel"] * (
                self.me == dossier.proposer and bool(rules)
            )
        may_consent, may_cancel = (
            not rules or any(may_send(rule, roster, self.me, yes) for rule in rules) for yes in (True, False)
        )
        is_open = dossier.state(wall_ms) != PayeeState.CANCELLED or dossier.awaits(self.me, roster, wall_ms)
        may_cancel = may_cancel or self.me == dossier.proposer
        return ["consent"] * (may_consent and is_open and said is None) + ["cancel"] * may_cancel

    def offer(self, draft: Draft, roster: Roster, turn: Turn) -> None:
        """Make a proposal, or consent if the same one is pending. Raise UsageError if it cannot be made."""
        self._is_wanted = True
        self.proposed = self.propose(draft, roster, turn)
        if "consent" in self.rights(self.proposed, roster, turn.now.wall_ms):
            self.reply(self.proposed, True, roster, turn)

    def reply(self, dossier: Dossier, yes: bool, roster: Roster, turn: Turn) -> None:
        """Sign and store this approver's reply, unless it is a repeat. Raise ValueError if it is not allowed."""
        if dossier.replies.get(self.me) is yes:
            return
        if ("consent" if yes else "cancel") not in self.rights(dossier, roster, turn.now.wall_ms):
            state = (
                PayeeState.CANCELLED
                if self.me in dossier.said(yes=False)
                else dossier.state(turn.now.wall_ms)
            )
            why = (
                "needs no reply from your roles"
                if state == PayeeState.PENDING
                else f"is {state.replace('-', ' ')}"
            )
            raise ValueError(f"{title(dossier.kind, dossier.id.hex())} {why}, so no reply was sent")
        turn.store(PayeeStatement(turn.now.wall_ms, dossier.id, dossier.signed))
        self.say(dossier, PayeeReply(yes), turn)

    def confirming(self, dossier: Dossier) -> list[bytes]:
        """Return the nodes whose reports show that they have this approver's reply, or no longer need it."""
        has_consented = dossier.replies.get(self.me)
        return [
            node
            for node, report in dossier.reports.items()
            if report.state != PayeeState.PENDING or (has_consented and self.me[:8] in report.consents)
        ]
