"""The control requests about a node's channels. The rules of `cluster.admin.control.requests` apply to them."""

from __future__ import annotations

from msgspec import Struct

from cluster.admin.control.channel_replies import HostApproved, MemberChannel
from cluster.admin.control.request_fields import Flag, Id, Text
from cluster.admin.control.requests import Request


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


class MemberNeeds(Struct, frozen=True):
    """`dealers` are those that the owner may name, and `terms_fault` says why the owner may set no terms, or is "".

    `local_place` is the member's index if the whole cluster is on one machine. The built-in policy trusts the
    client `proposer` to deal.
    """

    has_backend: bool
    has_oracles: bool
    dealers: list[str]
    terms_fault: str
    is_given_up: bool
    local_place: int | None = None
    proposer: str = ""


class GetMemberNeeds(Request[MemberNeeds], frozen=True, tag="member-needs"):
    """Ask what the owner has to choose before approving a proposed channel wallet."""

    id: Id


class ApproveChannels(Request[MemberNeeds], frozen=True, tag="approve-channels"):
    """Approve a proposed channel wallet, with the cap, dealer and peers of its first policy at this node."""

    needs_proof = True
    id: Id
    accept_unreviewed: Flag
    cap: Text
    dealer: Text
    peers: Text


class SettingsTaken(Struct, frozen=True):
    """`is_new` is False if the node already ran with these settings."""

    is_new: bool


class UseSettings(Request[SettingsTaken], frozen=True, tag="use-settings"):
    """Take up the chain backends, proxy and listener in config.yaml, whose `settings_digest` is `digest`."""

    needs_proof = True
    digest: Id
