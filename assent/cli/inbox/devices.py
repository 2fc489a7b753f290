"""Chooses the inbox for the kind of device. Each is imported only when it is used."""

from __future__ import annotations

from assent.cli.common.call import Call
from assent.cli.inbox.reply import Reply
from assent.node import Node
from cluster.errors import UsageError
from cluster.io.storage.peeking import has_read_bundles
from cluster.process.settings.config import read_config

__all__ = ["answer", "device_kind", "show"]


def device_kind(call: Call, gatherer: str = "") -> str:
    """Return `approver`, `client`, `signer` (air-gapped) or `node`. Raise UsageError if only an approver may go on."""
    datadir = call.locate()
    config = read_config(datadir)
    if config.role == "person":
        return "approver"
    if gatherer:
        raise UsageError(
            "--rescue works here only on an approver's device; on a node, use `assent node run --rescue`",
            code="wrong-role",
        )
    if config.is_client_or_viewer:
        return "client"
    is_off = config.role == "node" and not Node(datadir).is_running()
    return "signer" if is_off and has_read_bundles(datadir) else "node"


def show(call: Call, gatherer: str) -> None:
    """Print this device's inbox."""
    match device_kind(call, gatherer):
        case "approver":
            from assent.cli.inbox import approver

            approver.show(call, gatherer)
        case "client":
            from assent.cli.inbox import client

            client.show(call)
        case "signer":
            from assent.cli.inbox import signer

            signer.show(call)
        case _:
            from assent.cli.inbox import node

            node.show(call)


def answer(call: Call, reply: Reply) -> None:
    """Approve or refuse an entry of this device's inbox."""
    kind = device_kind(call, reply.gatherer)
    if reply.out is not None and kind != "signer":
        raise UsageError(
            "only an air-gapped signer writes its answer to a folder; leave out --out", code="wrong-role"
        )
    if kind != "node":
        reply.member.require_none()
    match kind:
        case "approver":
            from assent.cli.inbox import approver

            approver.answer(call, reply)
        case "client":
            from assent.cli.inbox import client

            client.answer(call, reply)
        case "signer":
            from assent.cli.inbox import signer

            signer.answer(call, reply)
        case _:
            from assent.cli.inbox import node

            node.answer(call, reply)
