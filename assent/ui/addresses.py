"""The wallet's receive addresses on the dashboard, which this device derives itself."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass

from assent._client.addresses.addresses import process_address, process_gap_end
from assent._client.members.roster_stores import known_roster_store
from assent.ui.node_seat import NodeSeat
from assent.ui.own_service import OwnService
from assent.ui.seats import Facts, not_allowed
from assent.ui.services import Service, ask
from cluster.admin.control.requests import GetAddress
from cluster.admin.payment_links import payment_link
from cluster.errors import ClusterError
from cluster.features.phone.device.wallet.wallet_acts import PaymentLink
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.thefts import deposit_warning
from cluster.protocol.requests.service.wallet_payloads import (
    AddressTaken,
    GetToken,
    LabelAddress,
    TakeAddress,
    Token,
)

__all__ = ["Addresses"]


@dataclass(frozen=True, slots=True)
class Addresses:
    """The acts about addresses."""

    datadir: DataDir
    service: Service
    node: NodeSeat | None

    def new(self, name: str) -> Facts:
        """Hand out a receive address, and return its index. It `is_unsafe` if a stolen node has a share."""
        if isinstance(self.service, OwnService):
            new = self.service.new_address(name)
            index = new.index
            is_old_copy = new.is_old_copy
            is_reused = False
        elif self.node is None:
            raise not_allowed()
        else:
            token = ask(self.service, name, GetToken(), Token).token
            request = TakeAddress(token, below=process_gap_end(self.datadir, name))
            taken = ask(self.service, name, request, AddressTaken)
            index = taken.index
            is_old_copy = taken.is_old_copy
            is_reused = taken.is_reused
        theft = deposit_warning(
            known_roster_store(self.datadir).history, self.service.wallet(name).first_charter
        )
        return {
            "index": index,
            "is_reserved": True,
            "is_unsafe": bool(theft),
            "is_old_copy": is_old_copy,
            "is_reused": is_reused,
        }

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

    def _label(self, act: PaymentLink, address: str, label: str) -> None:
        if isinstance(self.service, OwnService):
            self.service.label_address(act.wallet, address, label)
        else:
            token = ask(self.service, act.wallet, GetToken(), Token).token
            ask(self.service, act.wallet, LabelAddress(token, act.index, label), AddressTaken)
