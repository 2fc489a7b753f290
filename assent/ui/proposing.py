"""Proposes a payee to all nodes from the dashboard of a node's owner or of an approver."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from msgspec import to_builtins

from assent._client.approver import payees as approver
from assent._device.policies.allow_payee import Payee, parse_payee
from assent._device.policies.policies import policy_for
from assent._device.policies.propose_payee import propose_at_node, takes_proposals
from assent._device.policies.upgrade import offered_upgrades
from assent.ui.acts import NewPayee
from assent.ui.node_seat import NodeSeat
from assent.ui.passphrase import Owner
from assent.ui.payees import Payees
from assent.ui.seats import Facts, not_allowed
from assent.ui.treasurer import Treasurer
from cluster.errors import ClusterError, UsageError
from cluster.protocol.inputs.forms import at_field, without_marks
from cluster.protocol.inputs.proposed_payees import check_name

__all__ = ["Proposing"]


@dataclass(frozen=True, slots=True)
class Proposing:
    """The acts about proposals. `seat` is None on a device that may make none."""

    seat: NodeSeat | Treasurer | None
    payees: Payees
    network: str

    def open(self, wallet: str) -> Facts:
        """Return the open proposals, and whether this device's policy takes any. An approver has none to ask."""
        if isinstance(self.seat, NodeSeat):
            found, can_propose = self.seat.payees(), takes_proposals(self.seat, wallet, "")
        elif self.seat is not None:
            found, can_propose = self.seat.connected(approver.list_payees), True
        else:
            found, can_propose = [], False
        proposals = [proposal for proposal in found if proposal.wallet in (None, wallet)]
        return {"proposals": to_builtins(proposals), "can_propose": can_propose}

    def upgrades(self, wallet: str) -> Facts:
        """Return the newer ready policies that fit this device's node. An outdated one may take no proposals."""
        found = offered_upgrades(self.seat, wallet) if isinstance(self.seat, NodeSeat) else []
        return {"upgrades": to_builtins(found)}

    def check(self, act: NewPayee) -> Facts:
        """Return the address and the name as they would be proposed. Raise UsageError for the field that is wrong."""
        payee = self._read(act)
        return {"to": payee.address, "name": payee.note}

    def propose(self, act: NewPayee, owner: Owner) -> Facts:
        """Propose a payee, which is also this device's consent, and return what the proposal waits for."""
        payee, seat = self._read(act), self.seat
        if isinstance(seat, NodeSeat):
            policy = policy_for(act.wallet, seat.policies())
            wallet = "" if policy is None else policy.wallet or ""
            proposal = propose_at_node(seat, payee, wallet, owner.keys.identity().sign)
        else:
            assert seat is not None  # `_read` has checked it
            proposal = seat.connected(lambda line: approver.propose_payee(line, [payee.address], payee.note))
        return dict(to_builtins(proposal))

    def _read(self, act: NewPayee) -> Payee:
        if self.seat is None:
            raise not_allowed()
        name = " ".join(without_marks(act.name).split())
        with at_field("name"):
            try:
                check_name(name)
            except ValueError as error:
                raise UsageError(str(error), code="invalid-payee") from None
        with at_field("to"):
            payee = parse_payee(without_marks(act.to).strip(), self.network, "", name)
        self._check_free(act.wallet, payee)
        return payee

    def _check_free(self, wallet: str, payee: Payee) -> None:
        """Refuse a name that already pays another address. The nodes know only the names of earlier proposals."""
        with suppress(ClusterError):  # a proposal does not need the wallet service
            self.payees.fetch(wallet)
        others = self.payees.called(wallet, payee.note).keys() - {payee.address} if payee.note else set()
        if others:
            with at_field("name"):
                text = f"the name {payee.note} is taken by {min(others)}; choose another"
                raise UsageError(text, code="payee-name-taken")
