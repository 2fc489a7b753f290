"""Turns any id of a payment into what a coordinator can look up."""

from __future__ import annotations

from assent._client.payments.results.request_ids import request_at_client
from assent._device.approving.approvals import hex_prefix
from assent._device.inbox.at_node import find_at_node
from assent._device.inbox.found import id_digits, no_open_request
from assent.node import Node
from cluster.admin.control.pending import RequestShown
from cluster.errors import UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.settings.config import read_config

__all__ = ["request_prefix"]


def request_prefix(datadir: DataDir, typed: str) -> str:
    """Return the id of the request that `typed` means. Hex digits that this device cannot place stay as they are."""
    config = read_config(datadir)
    if config.role == "node" and Node(datadir).is_running():
        try:
            found = find_at_node(Node(datadir), typed)
        except UsageError:
            if not id_digits(typed):
                raise
        else:
            if isinstance(found.entry, RequestShown):
                return found.id
    elif config.role == "client" and (payment := request_at_client(datadir, typed)):
        if not payment.request_id:
            raise no_open_request(payment)
        return payment.request_id
    return hex_prefix(typed, "assent offline export")
