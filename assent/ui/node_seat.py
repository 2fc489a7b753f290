"""The control requests that the page may send to this device's running node."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property

from msgspec import Struct, to_builtins
from msgspec.structs import replace

from assent._device.approving.approvals import with_fingerprint
from assent._device.members.voters import NodeVoter
from assent._device.monitoring.checks import faults_of
from assent._device.monitoring.readings import Reading, Role, device_parties, read_parties
from assent._device.policies.channel_rescues import check_copied
from assent._device.policies.setting import rescues_after, set_at_running_node
from assent.node import Node
from assent.ui.member_changes import VERBS, MemberChanges
from assent.ui.passphrase import Owner
from assent.ui.seats import Condition, DeviceShown, Facts, not_allowed
from cluster.admin.control import requests
from cluster.admin.control.limit_replies import PolicyReview
from cluster.admin.control.member_requests import ListMembers
from cluster.admin.control.payee_requests import FindPayee, ListPayees, ProposeAmounts, RemovePayee
from cluster.admin.control.pending import Approvals, CopyAwaited, RequestShown
from cluster.admin.control.refusals import ListRefusals, OwnView
from cluster.admin.control.status_replies import CoordinatorStatus, NodeStatus
from cluster.admin.policy.limit_verbs import EditLimits, GetLimits, ReviewPolicy
from cluster.admin.policy.policies import texts_in
from cluster.admin.signing.draft_verbs import FindPsbt
from cluster.errors import AuthenticationError, ClusterError, StateError
from cluster.features.phone.device.chosen_files import review_files
from cluster.process.device_connection import now
from cluster.protocol.messages.states import Stage
from cluster.protocol.requests.subject import request_number
from cluster.signer.judge.profiles import Texts

__all__ = ["NodeSeat"]


ALLOWED = requests.by_verb(
    requests.GetStatus, requests.ListWallets, requests.ListOpen, requests.Find,
    requests.GetBackup, requests.ListSigned, requests.GetBudgets, requests.ListGrants, requests.ListPolicies,
    requests.DescribePolicy, requests.WeighPolicy, requests.ListChanges, requests.GetChangeTexts, ListMembers,
    requests.Decide, requests.FreezeWallet, requests.ThawWallet, requests.SetPolicy, requests.ConfirmClock,
    requests.EndGrant, requests.EndQuarantine, GetLimits, EditLimits, ReviewPolicy, ListPayees,
    FindPayee, RemovePayee, ProposeAmounts,
)  # fmt: skip
"""None of these takes or gives a terminal's token, lends a key or has the node sign what the page wrote."""

_PATIENCE_S = 10.0
_LOOK_EVERY_S = 0.2


class NodeSeat(Node):
    """A node, for the page."""

    def ask(self, request: Mapping[str, object], owner: Owner | None) -> Facts:
        """Pass on an allowed request, with the owner's proof if it needs one. Fields that it lacks are dropped."""
        if request.get("do") == "others":
            return {"others": self._others(str(request.get("id")))}
        if request.get("do") in VERBS:
            voter = NodeVoter(self, lambda: _proven(owner).keys.identity().sign)
            return self._member_changes.ask(voter, request, is_proven=owner is not None)
        if request.get("do") == "pending":
            reply = self._call(requests.ListPending.from_json(request))
            return dict(to_builtins(replace(reply, pending=[*map(with_fingerprint, reply.pending)])))
        if request.get("do") == "review-files":
            texts = self._call(requests.GetChangeTexts.from_json(request))
            return review_files(request, texts, self.datadir.network, self.wallet_name, self.payee_lists())
        kind = ALLOWED.get(str(request.get("do")))
        if kind is None or "token" in request:
            raise not_allowed()
        parsed = kind.from_json(request)
        if isinstance(parsed, ReviewPolicy) and parsed.id is None:
            return dict(to_builtins(self._review_draft(parsed)))
        is_approval = isinstance(parsed, requests.Decide) and parsed.yes
        if not (is_approval or kind.needs_proof):
            return dict(to_builtins(self._call(parsed)))
        sign = _proven(owner).keys.identity().sign
        if isinstance(parsed, requests.SetPolicy):
            result, rescues = set_at_running_node(self, texts_in(parsed), parsed.wallet, sign)
            check_copied(rescues, result.change)
            return dict(to_builtins(result))
        if isinstance(parsed, requests.Decide):
            self._check_approvable(parsed.id.hex())
        return dict(to_builtins(self._call_as_owner(parsed, sign)))

    @cached_property
    def _member_changes(self) -> MemberChanges:
        return MemberChanges()

    def connect(self, owner: Owner) -> None:
        """Do nothing, because a running node is connected."""

    def approve_own(self, psbt_id: bytes, owner: Owner, is_awaited: Callable[[], bool]) -> str:
        """Approve the request for exactly the PSBT that the owner has just confirmed, and return its id.

        Return "" if it does not arrive soon; it then asks like any other. This device made the request, so it
        supplies the number that a policy may want.
        """
        deadline_s = time.monotonic() + _PATIENCE_S
        with suppress(ClusterError):
            while time.monotonic() < deadline_s:
                for request_id in self._call(FindPsbt(psbt_id)).ids:
                    return self._approve_typed(request_id, owner)
                if not is_awaited():
                    break
                time.sleep(_LOOK_EVERY_S)
        return ""

    def condition(self) -> Condition:
        """Ask this device's processes, and its coordinator if it has one."""
        readings = read_parties(device_parties(self.datadir), needs_service=False)
        faults = tuple(dict.fromkeys(code for reading in readings for code in _faults(reading)))
        statuses = [reading.status for reading in readings]
        node = next((status for status in statuses if isinstance(status, NodeStatus)), None)
        if node is None:
            return Condition("down", faults=faults)
        hosted = next((status for status in statuses if isinstance(status, CoordinatorStatus)), None)
        reach = {} if hosted is None else {entry.name: entry.reach for entry in hosted.nodes}
        is_up = "coordinator-unreachable" not in faults
        return Condition("up" if is_up else "down", tuple(_devices(node, reach, is_up=is_up)), faults)

    def refusals(self) -> OwnView:
        """Return what the node has refused lately."""
        return self._call(ListRefusals())

    def call[R: Struct](self, request: requests.Request[R]) -> R:
        """Send one of the dashboard's own requests, which the page cannot make."""
        return self._call(request)

    def _review_draft(self, request: ReviewPolicy) -> PolicyReview:
        review = self._call(request)
        plans = rescues_after(self, Texts(request.text, request.base), request.wallet)
        return replace(review, warnings=(*review.warnings, *(plan.shown.describe() for plan in plans)))

    def _approve_typed(self, request_id: str, owner: Owner) -> str:
        """Approve even if the node does not ask yet, because a budget may run out before the request is signed."""
        with suppress(StateError):  # it has been signed meanwhile
            self.approve(
                request_id, owner.keys.identity().sign, number=request_number(bytes.fromhex(request_id))
            )
        return request_id

    def _check_approvable(self, matter_id: str) -> None:
        """Raise unless the id names something that the page shows in full. It cannot check a copy of a backup."""
        found = self.find(matter_id)
        if not found:
            raise StateError("this request is no longer open", code="request-closed")
        if isinstance(found[0], CopyAwaited):
            raise not_allowed()

    def _others(self, request_id: str) -> dict[str, str]:
        """Return the other nodes' decisions on a request, by name."""
        found = (matter.approvals for matter in self.find(request_id) if isinstance(matter, RequestShown))
        said, status = next(found, None) or Approvals([], [], [], [], [], 0, True), self.status()
        groups = {"approve": said.approved, "refuse": said.refused, "wait": said.delayed, "ask": said.missing}
        peers = {peer.name for peer in status.heads.peers}
        return {name: decision for decision, names in groups.items() for name in names if name in peers}


def _proven(owner: Owner | None) -> Owner:
    if owner is None:
        raise AuthenticationError("this needs the device's passphrase", code="passphrase-required")
    return owner


def _faults(reading: Reading) -> Iterator[str]:
    for code in faults_of(reading):
        is_stopped = code in ("not-running", "not-answering", "device-removed")
        yield f"{reading.role}-stopped" if is_stopped else code.value
    if reading.role is Role.NODE and isinstance(node := reading.status, NodeStatus) and not node.policies:
        yield "no-policy"


def _devices(node: NodeStatus, reach: Mapping[str, str], *, is_up: bool) -> Iterator[DeviceShown]:
    is_frozen = any(wallet.frozen for wallet in node.wallets if wallet.stage == Stage.COMPLETE)
    yield DeviceShown(node.name, "online", now().wall_ms, is_frozen, bool(node.clock_off_ms))
    for peer in node.heads.peers:
        said = reach.get(peer.name, "")
        is_heard = peer.heard_s is not None and not peer.hidden
        yield DeviceShown(
            peer.name,
            "unknown"
            if not is_up
            else "other-release"
            if said == "version-mismatch"
            else "online"
            if said == "online" or (is_heard and not said)
            else "offline"
            if said or peer.hidden
            else "unknown",
            None if peer.heard_s is None else now().wall_ms - peer.heard_s * 1000,
            bool(peer.frozen),
            peer.name in node.wrong_clocks,
        )
