"""Runs a newcomer's state machine on a phone that joins a running cluster as an approver or a node."""

from __future__ import annotations

from contextlib import suppress

from msgspec import Struct, to_builtins
from msgspec.structs import replace

from cluster.admin.control.member_edits import edits_shown
from cluster.admin.members.node_changes import check_acknowledged, node_change
from cluster.errors import PeerError, StateError, UsageError
from cluster.features.pairing.protocol.admission.messages import Welcome, read_welcome, seat_keys, showable
from cluster.features.pairing.protocol.admission.newcomer import Done, Newcomer
from cluster.features.pairing.protocol.admission.plan import NodePending, NodePlan, Pending, Plan
from cluster.features.pairing.protocol.admission.policies import StartingPolicy
from cluster.features.pairing.protocol.admission.steps import Compare, Review
from cluster.features.pairing.protocol.gateway_links import membership_proof
from cluster.features.pairing.protocol.invitation import Invitation
from cluster.features.pairing.protocol.pairing import Abort, Send, check_network
from cluster.features.pairing.protocol.participant import OwnIdentity
from cluster.features.pairing.protocol.summary import policy_words
from cluster.features.pairing.signer import adopt_first
from cluster.features.phone.device.device import ADMISSION, COORDINATOR, DeviceRecord, keep_device
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.joining.approval_table import approval_table
from cluster.features.phone.device.joining.pairing import JOINING, NOTIFY_ATTEMPTS, POLL_MS, ask_table
from cluster.features.phone.device.joining.policy_sentences import policy_sentences
from cluster.features.phone.device.members import fetch_links
from cluster.io.settings.files import profile_of_texts
from cluster.protocol.members.describing import lines
from cluster.protocol.members.holders import key_holders
from cluster.protocol.members.key_holders import KeyHolders
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.roster.public_part import PublicPart
from policy.linting.membership import Membership, Signer
from policy.profile.profile import Profile

__all__ = ["PhoneAdmission", "check_admitted", "offer_in", "offer_shown"]

Facts = dict[str, object]

_SILENT_POLLS = 120
"""After this many polls in a row without a reply, the phone gives up."""


class _Waiting(Struct, array_like=True, frozen=True):
    """An agreed admission. `proof` lets the phone ask for the links without its passkey."""

    me: Bytes32
    proof: bytes
    pending: Pending


class _NodeWaiting(_Waiting, frozen=True):
    pending: NodePending


def offer_in(reply: bytes) -> Welcome:
    """Return what an inviter offers. Raise ClusterError if the invitation has ended, or is not for a phone."""
    welcome = read_welcome(reply)
    check_network(welcome.network)
    if [seat.kind for seat in welcome.seats] not in (["person"], ["node"]):
        raise UsageError(
            "this invitation is for a computer, since a phone runs only an approver or a node; use `assent join` there",
            code="wrong-role",
        )
    return welcome


def offer_shown(welcome: Welcome) -> Facts:
    """Return an offer for the page. It is unverified, so no name in it may look like a confirmation code."""
    seat = welcome.seats[0]
    stand_in = "node" if seat.kind == "node" else "approver"
    roles = [showable(role, stand_in) for role in seat.roles if seat.kind != "node" or role != seat.name]
    offer = {"name": showable(seat.name, stand_in), "roles": roles, "kind": seat.kind}
    return {"network": welcome.network, "host": showable(welcome.inviter, "the inviter"), "offer": offer}


class PhoneAdmission:
    """A phone's side of `assent member add` or `replace`, up to the signed proposal."""

    def __init__(
        self,
        world: PhoneHost,
        journal: Journal,
        me: OwnIdentity,
        invitation: Invitation,
        welcome: Welcome,
        device: DeviceRecord,
    ) -> None:
        """Begin an admission. `device` has the offered name, role and gateway, and is stored with the agreement."""
        self._device = device
        self._world, self._journal, self._me, self._invitation = world, journal, me, invitation
        keys, opening = (seat_keys(me.part),), world.random(32)
        self._machine = Newcomer(welcome, keys, me.identity, invitation.meeting, opening, adopt_first)
        self._shown: Review | None = None

    async def begin(self) -> Facts:
        """Agree on the plan with the inviter, and return the confirmation codes to compare."""
        action = await self._run()
        assert isinstance(action, Compare)  # no code has been typed yet
        return {"common": list(action.common_words), "own": list(action.own_code), "other": action.other}

    async def confirm(self, typed: str) -> Facts:
        """Check the inviter's code. Return whether it is `wrong`, and a node's `terms`, or else wait for the proposal.

        Raises:
            ClusterError: the code was wrong twice, or the inviter has given up.
        """
        self._machine.enter_code(typed)
        return await self._go_on()

    async def accept(self, *, accepts_unreviewed: bool) -> Facts:
        """Accept the terms that `confirm` returned, and return once the change is proposed. Raises like `confirm`."""
        if self._shown is None:
            raise StateError("there are no terms to accept; compare the codes first", code="not-pairing")
        plan = self._shown.plan
        roster_store = plan.roster_store(self._me.part.identity)
        check_acknowledged(roster_store, plan.proposal.edits, is_accepted=accepts_unreviewed)
        self._machine.accept()
        return await self._go_on()

    async def _go_on(self) -> Facts:
        action = await self._run()
        if isinstance(action, Review):
            self._shown = action
            return {
                "wrong": False,
                "terms": terms_shown(action.plan, self._me.part, self._world.now().wall_ms),
            }
        if isinstance(action, Done):
            await self._notify(action.message)
        return {"wrong": isinstance(action, Compare)}

    async def reject(self) -> None:
        """End the admission on both devices."""
        self._machine.reject()
        await self._notify(self._machine.message)

    async def _run(self) -> Compare | Review | Done:
        silent = 0
        while True:
            step = self._machine.step()
            if step.store is not None:
                await self._store(step.store)
            match step.action:
                case Send(message):
                    try:
                        self._machine.receive(await ask_table(self._world, self._invitation, message))
                        silent = 0
                    except PeerError:
                        if (silent := silent + 1) > _SILENT_POLLS:
                            raise
                    await self._world.pause(POLL_MS)
                case Abort(error):
                    await self._notify(self._machine.message)
                    raise error
                case action:
                    return action

    async def _store(self, pending: Pending) -> None:
        if pending.proposal is not None:
            pending = replace(pending, words=pending.fingerprint())
        waiting = _Waiting(
            self._me.part.identity, membership_proof(pending.plan.roster, self._me.identity), pending
        )
        await self._journal.commit(things={ADMISSION: encode(waiting), **keep_device(self._device)})

    async def _notify(self, message: bytes) -> None:
        for _ in range(NOTIFY_ATTEMPTS):
            with suppress(PeerError):
                await ask_table(self._world, self._invitation, message)
                return
            await self._world.pause(POLL_MS)


def _waiting_in(journal: Journal) -> _Waiting:
    for kind in (_NodeWaiting, _Waiting):
        with suppress(ValueError):
            return decode(journal.things.get(ADMISSION, b""), kind)
    raise StateError("this phone waits for no change of members", code="not-pairing")


async def check_admitted(world: PhoneHost, journal: Journal, where: str) -> Facts:
    """Store the roster if the change that adds this phone has been made. Otherwise return what the phone waits for."""
    waiting = _waiting_in(journal)
    pending, is_unreachable = waiting.pending, False
    try:
        shown = await fetch_links(world, where, waiting.proof)
    except PeerError as error:
        is_unreachable = error.code == "first-device-unreachable"
    else:
        entries = pending.records(waiting.me, shown.links, world.now().wall_ms, adopt_first)
        if entries and journal.things.get(ADMISSION):  # another call may have finished meanwhile
            journal.things[ADMISSION] = b""
            done = {ADMISSION: b"", JOINING: b"", COORDINATOR: shown.coordinator}
            await journal.commit(list(entries), done)
        if entries:
            return {"admitted": True}
    return {
        "admitted": False,
        "id": pending.proposal_id.hex(),
        **change_shown(pending.plan, waiting.me),
        "words": list(pending.fingerprint()),
        "is_unreachable": is_unreachable,
        "is_proposed": pending.proposal is not None,
    }


# What a phone that joins a running cluster shows of the change, and of its own policies.


def change_shown(plan: Plan, me: bytes) -> Facts:
    """Return a change's `edits`, the same as `lines`, and who will hold each key (`nodes`)."""
    roster_store, edits = plan.roster_store(me), plan.proposal.edits
    nodes = node_change(roster_store, edits)
    if nodes is not None:
        # A plan has no share links, so the present holders, and what follows from them, are unknown here.
        keys = tuple(replace(key, before=()) for key in nodes.keys)
        nodes = replace(nodes, keys=keys, newcomers=(), warnings=(), risks=())
    return {
        "lines": list(lines(edits, roster_store)),
        "edits": to_builtins(list(edits_shown(edits, roster_store))),
        "nodes": to_builtins(nodes),
    }


def terms_shown(plan: NodePlan, me: PublicPart, now_ms: int) -> Facts:
    """Return all that a new node's owner accepts: the change, and the node's `policies`."""
    names = {wallet.origin.wallet_id: wallet.origin.name for wallet in plan.proposal.edits.wallets}
    names[NO_WALLET] = ""
    keys = key_holders(plan.roster_store(me.identity), plan.proposal.edits)
    specific = {names.get(policy.wallet_id) for policy in plan.policies}
    policies = []
    for policy in plan.policies:
        profile = profile_of_texts(policy.text, policy.base, policy.payees)
        wallet = names.get(policy.wallet_id, policy.wallet_id.hex()[:8])
        governed = [key for key in keys if (key.wallet == wallet if wallet else key.wallet not in specific)]
        tables = [_own_table(profile, key, me, plan, now_ms) for key in governed]
        policies.append({**_policy_shown(policy, profile), "wallet": wallet, "tables": tables})
    return {**change_shown(plan, me.identity), "policies": policies}


def _own_table(profile: Profile, key: KeyHolders, me: PublicPart, plan: NodePlan, now_ms: int) -> Facts:
    """Return what this phone approves in one wallet. A plan does not have the other nodes' policies."""
    entries = (
        *plan.roster_store(me.identity).roster.nodes,
        *(new.entry for new in plan.proposal.edits.nodes),
    )
    roles = {entry.name: entry.role for entry in entries}
    nodes = tuple(
        Signer(name, roles.get(name, name), profile if name == me.name else None) for name in key.after
    )
    rows = approval_table(Membership(key.t_after, nodes, (), ()), me.name, now_ms, with_lists=False)
    return {"wallet": key.wallet, "rows": to_builtins(rows)}


def _policy_shown(policy: StartingPolicy, profile: Profile) -> Facts:
    return {
        "lines": list(policy_words(profile)),
        "rescue": [] if profile.rescue is None else list(profile.rescue.to.words),
        **policy_sentences(profile, f"{policy.text}\n{policy.base}"),
    }
