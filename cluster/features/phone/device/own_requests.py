"""Spares the owner the number of a signing request that was entered on this phone, or whose number was typed."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.features.phone.device.own_approvals import OwnApprovals
from cluster.protocol.requests.subject import request_number
from cluster.signer.node.ticket import Ticket

__all__ = ["OwnRequests"]


@dataclass(frozen=True, slots=True)
class OwnRequests:
    """Edits the page's requests to the node, and the replies. It relies only on the phone's own storage."""

    approvals: OwnApprovals

    def with_number(self, request: Mapping[str, object]) -> Mapping[str, object]:
        """Add the number to an approval for which the owner is not asked to type it."""
        if request.get("do") != "answer" or request.get("yes") is not True or request.get("number"):
            return request
        ticket = self._ticket(request.get("id"))
        if ticket is None or not (self._is_own(ticket) or self._is_matched(ticket)):
            return request
        return {**request, "number": request_number(ticket.request_id)}

    def marked(self, reply: dict[str, object]) -> dict[str, object]:
        """Set `is_own` on each signing request in `reply` that was entered here, and ask for no number for it."""
        lists = (reply.get(key) for key in ("pending", "found", "open"))
        matters = [matter for listed in lists if isinstance(listed, list | tuple) for matter in listed]
        for matter in (*matters, reply.get("about")):
            if (
                isinstance(matter, dict)
                and (ticket := self._ticket(matter.get("id")))
                and self._is_own(ticket)
            ):
                matter.update(is_own=True, number=False)
        return reply

    def _ticket(self, request_id: object) -> Ticket | None:
        tickets = self.approvals.node.node.signing.tickets.whole.values()
        return next((ticket for ticket in tickets if ticket.request_id.hex() == request_id), None)

    def _is_own(self, ticket: Ticket) -> bool:
        return any(kept.psbt_id == ticket.psbt_id for kept in self.approvals.entered)

    def _is_matched(self, ticket: Ticket) -> bool:
        """Return True if an approval with the number stands, which one that only unlocks the share would replace."""
        tickets, now_ms = self.approvals.node.node.signing.tickets, self.approvals.world.now().wall_ms
        earlier, judgement = tickets.words(ticket, now_ms).owner, ticket.judgement
        is_matched = earlier is not None and earlier.yes and earlier.matched
        return is_matched and judgement.asks_owner and not judgement.number
