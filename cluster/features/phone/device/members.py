"""Changes of members on a phone: what its owner is shown, and how it learns of a new coordinator.

Only the owner can bind the phone to another gateway, or a stolen first device could pose as its own successor. A
second coordinator's gateway carries only messages, so that neither can hide a freeze.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from msgspec import to_builtins
from msgspec.structs import replace

from cluster.admin.control.member_edits import suspended_by
from cluster.admin.control.member_requests import AnswerMembers, ExportMembers, ImportMembers, ListMembers
from cluster.admin.control.request_fields import text_of
from cluster.admin.control.requests import by_verb
from cluster.admin.members.member_effects import KnownPolicies
from cluster.admin.members.member_files import read_members_file, roster_store_copy
from cluster.admin.members.member_reviews import ChangeReview, own_policies, review_of
from cluster.admin.members.member_views import members_shown
from cluster.admin.members.node_changes import check_acknowledged
from cluster.errors import AuthenticationError, PeerError, Refused, StateError, UsageError
from cluster.features.pairing.newcomer_policies import compared_at
from cluster.features.pairing.protocol.gateway_links import (
    LINKS_PATH,
    GatewayLinks,
    membership_proof,
    read_links,
)
from cluster.features.phone.device.approver.person import PhonePerson
from cluster.features.phone.device.host import PhoneHost, called
from cluster.features.phone.device.node import PhoneNode
from cluster.protocol.keys.seed import Seed
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.members.exchange import Offer
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.messages.codec import encode
from cluster.signer.node.owner_commands import MembersImported

__all__ = [
    "ask_about_members",
    "fetch_links",
    "follow",
    "gateway_coordinator",
    "other_coordinator",
    "still_held",
]

_APPROVER_VERBS = by_verb(ListMembers, AnswerMembers, ExportMembers, ImportMembers)


async def ask_about_members(
    running: PhoneNode | PhonePerson,
    request: Mapping[str, object],
    seed: Seed | None,
    now: Now,
    ready: Mapping[str, str],
) -> dict[str, object]:
    """Answer a request about members, and wipe `seed`. Raise Refused for an approval that would lock a wallet."""
    verb = request.get("do")
    try:
        if verb == "review-members":
            suspends = suspended_by(_change(running.roster_store, request), running.roster_store)
            review = _reviewed(running, request, now)
            if isinstance(running, PhoneNode):
                edits = _change(running.roster_store, request).body.edits
                review = compared_at(running.node, review, edits, ready)
            return {**to_builtins(review), "suspends": suspends}
        if (
            verb == "answer-members"
            and request.get("yes")
            and (harm := _reviewed(running, request, now).harm)
        ):
            raise Refused(harm, code="no-way-to-pay")
        if isinstance(running, PhonePerson) and verb in _APPROVER_VERBS:
            reply = await _ask_approver(running, request, now.wall_ms, is_proven=seed is not None)
        else:
            lent, seed = seed, None  # `ask` wipes it
            reply = await running.ask(request, lent)
    finally:
        if seed is not None:
            seed.wipe()
    if verb != "members":
        return reply
    has_forgotten = isinstance(running, PhoneNode) and running.node.dealing.book.has_forgotten
    return {
        **reply,
        "cut_off": not running.running.coordinator,
        "needs_new_words": has_forgotten,
        "still_holds": still_held(running.roster_store),
    }


def still_held(roster_store: RosterStore) -> list[str]:
    """Return the wallets that use this phone's share although it has been removed."""
    charters = roster_store.current_charters() if roster_store.me in roster_store.history.removed else []
    return sorted(charter.name for charter in charters if charter.participant(roster_store.me) is not None)


def _change(roster_store: RosterStore, request: Mapping[str, object]) -> Change:
    wanted = text_of(request, "id")
    change = next((change for key, change in roster_store.open.items() if key.hex() == wanted), None)
    if change is None:
        raise StateError("this change of members is no longer open", code="unknown-id")
    return change


def _reviewed(running: PhoneNode | PhonePerson, request: Mapping[str, object], now: Now) -> ChangeReview:
    """Return the details of the open change with the request's `id`. Raise StateError if there is none."""
    roster_store, change = running.roster_store, _change(running.roster_store, request)
    known: KnownPolicies = {}
    if isinstance(running, PhoneNode):
        known, ages_ms = (
            own_policies(roster_store, running.judge),
            running.node.members.reported_ages_ms(change),
        )
    else:
        ages_ms = {
            key: vote.body.age_ms
            for key, vote in roster_store.votes(change.id).items()
            if roster_store.roster.node(key)
        }
    return review_of(change, roster_store, known, ages_ms, now_ms=now.wall_ms)


async def _ask_approver(
    running: PhonePerson, request: Mapping[str, object], wall_ms: int, *, is_proven: bool
) -> dict[str, object]:
    reply: object = None
    match _APPROVER_VERBS[text_of(request, "do")].from_json(request):
        case ExportMembers():
            reply = roster_store_copy(running.roster_store)
        case ImportMembers(file):
            await _store(running, read_members_file(file, running.roster_store))
        case AnswerMembers(proposal_id, yes, is_accepted):
            if yes and not is_proven:
                raise AuthenticationError(
                    "approving requires unlocking this phone's key", code="passkey-required"
                )
            if yes:
                edits = _change(running.roster_store, request).body.edits
                check_acknowledged(running.roster_store, edits, is_accepted=is_accepted)

            def vote(now: Now, entropy: bytes) -> Step:
                try:
                    return running.person.answer_members(proposal_id, yes, now, entropy)
                except ValueError as error:
                    raise StateError(str(error), code="command-not-applicable") from None

            await running.running.do(vote)
    facts: dict[str, object] = to_builtins(
        reply or members_shown(running.roster_store, running.person.members, wall_ms=wall_ms)
    )
    return facts


async def fetch_links(world: PhoneHost, where: str, proof: bytes) -> GatewayLinks:
    """Ask the gateway at `where` for the links. Raise PeerError if it is silent, or does not know this phone."""
    return read_links(await called(world, where, LINKS_PATH, proof, greets=False))


async def follow(running: PhoneNode | PhonePerson, world: PhoneHost, where: str) -> bytes:
    """Store the links that the gateway at `where` has, and return the key that it claims. Raises like `fetch_links`."""
    shown = await fetch_links(world, where, membership_proof(encode(running.roster.first), running.identity))
    # Acknowledgements come last. A final epoch would shut out a rival that lost, whose removals still count.
    await _store(
        running, Offer((*(replace(link, acknowledgements=()) for link in shown.links), *shown.links))
    )
    return shown.coordinator


async def gateway_coordinator(running: PhoneNode | PhonePerson, world: PhoneHost, where: str) -> bytes:
    """Return the identity key of the coordinator at a new address. Raise ClusterError if it is not in the roster."""
    claimed = None
    with suppress(PeerError):  # the gateway may not be running yet
        claimed = await follow(running, world, where)
    other = running.running.other
    is_other = other is not None and other.where == where
    key = claimed or running.running.coordinator_at(is_other=is_other)
    if running.roster.coordinator(key) is not None:
        return key
    names = " or ".join(entry.name for entry in running.roster.coordinators)
    if claimed is None:
        raise PeerError(
            f"the new first device does not answer at {where}; check that {names} runs there, with `door:` in "
            "its config.yaml",
            code="first-device-unreachable",
        )
    raise UsageError(
        f"this link leads to a device that is not a member; run `assent phone link` on {names}",
        code="invalid-link",
    )


async def other_coordinator(running: PhoneNode | PhonePerson, world: PhoneHost, where: str) -> bytes:
    """Return the identity key of the coordinator at a second gateway. Raise ClusterError unless a member answers."""
    try:
        key = await follow(running, world, where)
    except PeerError:
        raise PeerError(
            f"no computer of this wallet answers at {where}; run `assent phone test` there",
            code="second-device-unreachable",
        ) from None
    if running.roster.coordinator(key) is None:
        raise UsageError("this link leads to a device that is not a member", code="invalid-link")
    return key


async def _store(running: PhoneNode | PhonePerson, offer: Offer) -> None:
    def act(now: Now, entropy: bytes) -> Step:
        if isinstance(running, PhoneNode):
            return running.node.answer(MembersImported(offer), now, entropy)
        return running.person.import_members(offer, now, entropy)

    await running.running.do(act)
