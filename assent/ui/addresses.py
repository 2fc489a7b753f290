"""Addresses on the dashboard: this wallet's own, which this device derives itself, and those of payees."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from assent._client.addresses.addresses import process_address
from assent._client.members.boards import known_board
from assent.ui.node_seat import NodeSeat
from assent.ui.notes import Notes
from assent.ui.own_service import OwnService
from assent.ui.seats import Facts, not_allowed
from assent.ui.services import Service, ask
from cluster.admin.draft_facts import MAX_PAYEES, known_payees
from cluster.admin.draft_verbs import GetPayee, PayeeKnown
from cluster.admin.payment_links import payment_link
from cluster.admin.requests import GetAddress
from cluster.errors import ClusterError
from cluster.features.phone.device.own_payments import OwnPayments
from cluster.features.phone.device.typed import Typed
from cluster.features.phone.device.wallet_acts import PaymentLink, ReadPayee
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.thefts import deposit_warning
from cluster.protocol.requests.wallet_payloads import AddressTaken, GetToken, LabelAddress, TakeAddress, Token

__all__ = ["Addresses"]


@dataclass(frozen=True, slots=True)
class Addresses:
    """The acts about addresses."""

    datadir: DataDir
    service: Service
    node: NodeSeat | None
    notes: Notes

    def new(self, name: str) -> Facts:
        """Hand out a receive address, and return its index. It `is_unsafe` if a stolen node has a share."""
        if isinstance(self.service, OwnService):
            index = self.service.new_address(name).index
        else:
            token = ask(self.service, name, GetToken(), Token).token
            index = ask(self.service, name, TakeAddress(token), AddressTaken).index
        theft = deposit_warning(known_board(self.datadir).history, self.service.wallet(name).first_charter)
        return {"index": index, "is_reserved": True, "is_unsafe": bool(theft)}

    def shown(self, request: GetAddress) -> Facts:
        """Return a receive address with its QR code, as a node's `receive` does."""
        if isinstance(self.service, OwnService):
            address, index = self.service.address(request.wallet, request.index)
        elif self.node is not None:
            address, index = process_address(self.datadir, request.wallet, request.index)
        else:
            raise not_allowed()
        charter, rows = self.service.wallet(request.wallet).charter, payment_link(address, "", "")["qr"]
        return {
            "wallet": charter.name,
            "network": charter.network,
            "address": address,
            "index": index,
            "qr": rows,
        }

    def link(self, act: PaymentLink) -> Facts:
        """Return a BIP 21 link, and store its label on the address so that the history shows it."""
        address = str(self.shown(GetAddress(act.wallet, act.index))["address"])
        link, is_stored = payment_link(address, act.amount, act.label), False
        if label := str(link["label"]):
            with suppress(ClusterError):  # the link works without it
                self._label(act, address, label)
                is_stored = True
        return {**link, "is_label_stored": is_stored}

    def read_payee(self, act: ReadPayee) -> Facts:
        """Return what an address, link or invoice says. Its name and note are the payee's own words."""
        typed = Typed.payee(act.to, self.service.wallet(act.wallet).public.network)
        return typed.payee_facts(has_paid=self._known(act.wallet, typed.script).has_paid)

    def payees(self, name: str) -> Facts:
        """Return the addresses that the owner paid from the dashboard, and those in this device's own policy."""
        paid = known_payees(OwnPayments(self.notes, self.service.wallet(name).wallet_id).stored.payees, None)
        seen = {payee["to"] for payee in paid}
        listed = [payee for payee in self._known(name, b"").listed if payee["to"] not in seen]
        return {"payees": [*paid, *listed][:MAX_PAYEES]}

    def _label(self, act: PaymentLink, address: str, label: str) -> None:
        if isinstance(self.service, OwnService):
            self.service.label_address(act.wallet, address, label)
        else:
            token = ask(self.service, act.wallet, GetToken(), Token).token
            ask(self.service, act.wallet, LabelAddress(token, act.index, label), AddressTaken)

    def _known(self, name: str, script: bytes) -> PayeeKnown:
        if self.node is not None:
            with suppress(ClusterError):  # it is not running, or was not restarted after an upgrade
                return self.node.call(GetPayee(name, script.hex()))
        return PayeeKnown(False, [])
