"""What the page reads from an approver's device, on a phone or in the dashboard."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from msgspec import to_builtins

from cluster.admin.control.payee_requests import FindPayee
from cluster.admin.control.request_fields import text_of
from cluster.admin.control.requests import ListPending
from cluster.admin.control.status_replies import Hold
from cluster.admin.signing.answered import Answered
from cluster.admin.signing.precedent_lines import precedents_at_approver
from cluster.admin.signing.proof_shown import proof_lines, proof_of, proof_warnings
from cluster.admin.signing.request_details import (
    approvals_at_approver,
    payment_progress,
    payments_at_approver,
    requester_says,
)
from cluster.admin.status.app_views import channel_payment_of, invoices_of
from cluster.admin.wallet_facts import wallet_facts
from cluster.admin.windows import in_hex, left_out
from cluster.devices.approver.person import Person
from cluster.devices.approver.person_requests import RequestView, without_renewed
from cluster.devices.replaced import approved_before
from cluster.features.phone.device.approver.own_freezes import OwnFreezes
from cluster.features.phone.device.approver.person_proposals import ApproverProposals
from cluster.protocol.messages.kinds import NO_ID, Decision
from cluster.protocol.records.log import Record
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.precedents import warning_kinds
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.lock_words import Present
from policy.profile.spend_words import Unusual, describe

__all__ = ["ApproverViews"]

_BEAT_COUNTS_MS = 60_000 + CLOCK_SKEW_MS

_ENDED = frozenset({"final", "expired", "closed", "rejected", "refused"})


@dataclass(frozen=True, slots=True)
class ApproverViews:
    """An approver's requests, proposals and wallets at the time `now_ms`, in the form of a node's control replies."""

    person: Person
    records: Sequence[Record]
    answered: Answered
    freezes: OwnFreezes
    now_ms: int

    @property
    def proposals(self) -> ApproverProposals:
        """The proposed payees and policy changes."""
        return ApproverProposals(self.person, self.now_ms)

    def read(self, request: Mapping[str, object]) -> dict[str, object] | None:
        """Answer a request that only reads, or return None if it is another."""
        match request.get("do"):
            case "status":
                return self._status()
            case "wallets":
                return {"wallets": self._status()["wallets"]}
            case "pending":
                return self.pending(request, self.unanswered())
            case "payees":
                return {"payees": self.proposals.payees()}
            case "find-payee":
                return self.proposals.removable(FindPayee.from_json(request))
            case "review-files":
                return self.proposals.review_files(request)
            case "open":
                return self._window("open", request, self._open())
            case "others":
                view = self.person.views.get(bytes.fromhex(text_of(request, "id")))
                return {"others": {} if view is None else self._others(view)}
            case "find":
                prefix = text_of(request, "prefix")
                matches = [view for one, view in self.person.views.items() if one.hex().startswith(prefix)]
                return {"found": [*map(self.describe, matches), *self.proposals.find(prefix)]}
        return None

    def pending(self, request: Mapping[str, object], asked: Sequence[RequestView]) -> dict[str, object]:
        """Answer `pending` with the requests `asked` and the proposals."""
        return self._window("pending", request, asked, *self.proposals.asked())

    def _window(
        self, verb: str, request: Mapping[str, object], views: Sequence[RequestView], *more: object
    ) -> dict[str, object]:
        window = ListPending.from_json(request)
        others = left_out((view.subject.request_id for view in views), window.most, window.id)
        shown = (self.describe(view) for view in views if view.subject.request_id not in others)
        return {verb: [*shown, *more], **({"left_out": in_hex(others)} if others else {})}

    def _others(self, view: RequestView) -> dict[str, str]:
        verdicts = {node: reply.verdict for node, reply in view.nodes.items() if reply.verdict is not None}
        return {
            self.person.roster.name_of(node): Decision(reply.decision).name.lower()
            for node, reply in verdicts.items()
        }

    def freeze_facts(self, wallet: Wallet) -> dict[str, object]:
        """Return the state of this approver's own freeze of a wallet."""
        return self.freezes.facts(self.person, wallet.wallet_id, self.now_ms)

    def _reported_freezes(self, wallet: Wallet) -> dict[str, object]:
        """Return whether each node's recent heartbeat calls a wallet frozen, and who has signed a running freeze.

        A coordinator could pass on a freeze that the nodes refused, so none is named unless a node is frozen.
        """
        name_of = self.person.roster.name_of
        frozen_on = {
            name_of(member.identity): self._is_frozen(member.identity, wallet)
            for member in wallet.charter.members
        }
        holds = [
            Hold(name_of(freeze.header.sender), left_ms)
            for freeze in self.person.running_freezes
            if freeze.header.wallet_id in {NO_ID, wallet.wallet_id}
            and (left_ms := freeze.left_ms(self.now_ms))
        ]
        return {"frozen_on": frozen_on, "frozen_by": to_builtins(holds) if any(frozen_on.values()) else []}

    def _is_frozen(self, node: bytes, wallet: Wallet) -> bool | None:
        view = self.person.nodes.get(node)
        if view is None or view.beat is None or self.now_ms - view.beat.clock_ms > _BEAT_COUNTS_MS:
            return None
        return any(entry.frozen for entry in view.beat.wallets if entry.wallet_id == wallet.wallet_id)

    def unanswered(self) -> list[RequestView]:
        """Return the open requests that this approver has not answered, or must approve again."""
        return [view for view in self._open() if view.body is None or self.has_lapsed(view)]

    def has_lapsed(self, view: RequestView) -> bool:
        """Return True if the nodes no longer count this approver's approval, and still need one."""
        return self.person.name in approvals_at_approver(self.person, view).lapsed

    def _open(self) -> list[RequestView]:
        return without_renewed(view for view in self.person.views.values() if view.state not in _ENDED)

    def _status(self) -> dict[str, object]:
        return {
            "role": "person",
            "name": self.person.name,
            "network": self.person.roster.network,
            "records": len(self.records),
            "wallets": [
                to_builtins(wallet_facts(wallet, "complete"))
                | self.freeze_facts(wallet)
                | self._reported_freezes(wallet)
                for wallet in self.person.wallets.values()
            ],
            "pending": len(self.unanswered()),
            "policy_changes": self.proposals.changes(),
            "unread": {one.hex(): code for one, code in self.person.unread.items()},
            "trouble": self.person.trouble,
        }

    def describe(self, view: RequestView) -> dict[str, object]:
        """Return a signing request's details for the page, including which nodes have stored this approver's reply."""
        subject = view.subject
        approvals = approvals_at_approver(self.person, view)
        has_lapsed = self.person.name in approvals.lapsed
        facts: dict[str, object] = {
            "kind": "request",
            "id": subject.request_id.hex(),
            "wallet": subject.wallet.charter.name,
            "state": view.state if view.state in _ENDED else "open",
            "match_words": request_words(subject.request_id),
            "expires_at_ms": view.expires_at_ms,
            "why": [],
            "reasons": [],
            "decision": "ask",
            "codes": list(view.codes),
            "number": False,
            "client": self.person.roster.name_of(subject.client),
            "note": subject.note,
            "requester_says": to_builtins(requester_says(subject)),
            "approvals": to_builtins(approvals),
            "asked_because": [{"why": "lapsed" if has_lapsed else "people"}],
            "said": None if view.body is None or has_lapsed else view.body.yes,
            "kept_by": sorted(self.person.roster.name_of(node) for node in view.acknowledged_nodes()),
            "unconfirmed": sorted(self.person.roster.name_of(node) for node in view.unconfirmed_nodes()),
        }
        waiting = (other.subject for other in self.person.views.values() if other.state not in _ENDED)
        if proof := proof_of(subject, waiting):
            earlier = precedents_at_approver(self.person, view, self.answered, self.now_ms)
            lines = [*proof_lines(proof), *earlier]
            return facts | {"proof": to_builtins(proof), "lines": lines, **proof_warnings(earlier)}
        return facts | self._payment_facts(view)

    def _payment_facts(self, view: RequestView) -> dict[str, object]:
        subject, spend = view.subject, view.subject.spend
        unusual = Unusual.of(
            spend, approved_before(self.records, self.person.wallets, spend), Present(wall_ms=self.now_ms)
        )
        earlier = precedents_at_approver(self.person, view, self.answered, self.now_ms)
        return {
            "lines": [*describe(spend, unusual.replaces, unusual.present), *earlier],
            "warnings": [*unusual.lines(), *earlier],
            "warning_kinds": warning_kinds([*unusual.lines(), *earlier]),
            "sent_sats": spend.sent_sats,
            "fee_sats": spend.fee_sats,
            "change_sats": spend.change_sats,
            "payments": to_builtins(payments_at_approver(view)),
            "txid": spend.txid_hex or None,
            "channel_payment": to_builtins(channel_payment_of(spend)),
            "payment_progress": payment_progress(
                view.codes, is_sending=subject.is_channel_payment and view.state == "signing"
            ),
            "invoices": to_builtins(invoices_of(spend)),
            **unusual.facts(),
        }
