"""The control requests about a node's channels. The rules of `cluster.admin.requests` apply to them."""

from __future__ import annotations

from cluster.admin.channel_replies import HostApproved, MemberChannel
from cluster.admin.request_fields import Id, Text
from cluster.admin.requests import Request


class ApproveExit(Request[MemberChannel], frozen=True, tag="force-close"):
    """Approve the forced close of a channel, for this node only and for good. It closes once t members have."""

    needs_proof = True
    wallet: Text
    channel: Id


class ApproveHost(Request[HostApproved], frozen=True, tag="approve-host"):
    """Approve the coordinator `host` that a client has named. It hosts the channels once t members have."""

    needs_proof = True
    wallet: Text
    host: Text
