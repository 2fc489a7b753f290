"""The approvals that an owner gave to drafts on this phone, kept until their signing requests arrive."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import StateError
from cluster.features.phone.device.host import Journal, PhoneHost
from cluster.features.phone.device.node import PhoneNode
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.types import Bytes32
from cluster.protocol.requests.subject import Subject
from cluster.signer.node.requests.ticket import State
from policy.profile.profile import Profile

__all__ = ["APPROVALS", "ENTERED", "OwnApprovals"]

APPROVALS = "approvals"
"""The storage key of the approvals."""

ENTERED = "entered"
"""The storage key of the drafts that the owner confirmed. An entry approves nothing, and outlasts its approval."""

LONGEST_MS = 7 * 86_400_000
"""The longest deadline that a payment has, and so the longest that the first device can have an approval kept."""

PROMPT_MS = 30_000
"""How long an approval waits for its request if the policy limits the age of approvals (`within`)."""

_MAX_ENTERED = 100


class DraftApproval(Struct, array_like=True, frozen=True):
    """An approval of one PSBT. `freezes` is how often the wallet had been frozen, since a freeze voids it."""

    wallet_id: Bytes32
    psbt_id: Bytes32
    until_ms: int
    freezes: int
    payment_id: str


class ApprovalsRecord(Struct, array_like=True, frozen=True):
    """The approvals whose signing requests have not arrived."""

    approvals: tuple[DraftApproval, ...]


@dataclass(slots=True)
class OwnApprovals:
    """Stores approvals of drafts, and gives each to the node once it is asked to sign exactly that PSBT.

    From then on the node's own record of the answer applies, which lasts as long as the request.
    """

    node: PhoneNode
    journal: Journal
    world: PhoneHost

    @property
    def waiting(self) -> tuple[DraftApproval, ...]:
        """The stored approvals."""
        return self._read(APPROVALS)

    @property
    def entered(self) -> tuple[DraftApproval, ...]:
        """The drafts that the owner confirmed on this phone lately, except those of payments known to be stopped."""
        now_ms = self.world.now().wall_ms
        return tuple(kept for kept in self._read(ENTERED) if now_ms <= kept.until_ms)

    async def add(self, shown: Subject, deadline_s: int) -> None:
        """Store the owner's approval of the draft `shown`."""
        wallet_id, now_ms = shown.wallet.wallet_id, self.world.now().wall_ms
        life_ms = PROMPT_MS if _limits_age(self.node.judge.profiles.profile_for(wallet_id)) else LONGEST_MS
        until_ms, freezes = min(deadline_s * 1000, now_ms + life_ms), self.node.judge.holds.count(wallet_id)
        approval = DraftApproval(wallet_id, shown.psbt_id, until_ms, freezes, "")
        waiting, entered = (
            [other for other in stored if other.psbt_id != shown.psbt_id]
            for stored in (self.waiting, self.entered)
        )
        # A policy's delay can extend the payment's deadline, so the entry does not end with `deadline_s`.
        entry = replace(approval, until_ms=now_ms + LONGEST_MS)
        await self._store([*waiting, approval], [*entered, entry][-_MAX_ENTERED:])

    async def assign(self, psbt_id: bytes, payment_id: str) -> None:
        """Note which payment an approval belongs to, so that it can be dropped when that payment stops."""
        waiting, entered = (
            [replace(kept, payment_id=payment_id) if kept.psbt_id == psbt_id else kept for kept in stored]
            for stored in (self.waiting, self.entered)
        )
        await self._store(waiting, entered)

    async def drop(self, is_obsolete: Callable[[DraftApproval], bool]) -> None:
        """Delete the approvals for which `is_obsolete` returns True."""
        await self._store([kept for kept in self.waiting if not is_obsolete(kept)])

    async def forget(self, is_stopped: Callable[[DraftApproval], bool]) -> None:
        """Delete the approvals for which `is_stopped` returns True, and also that their drafts were entered here."""
        await self._store(
            [kept for kept in self.waiting if not is_stopped(kept)],
            [kept for kept in self.entered if not is_stopped(kept)],
        )

    async def apply(self) -> None:
        """Approve each open request whose PSBT the owner approved, and drop the approvals that are used or void."""
        await self.drop(self._is_void)
        wanted = {kept.psbt_id for kept in self.waiting}
        if not wanted:
            return
        arrived = [ticket for ticket in self.node.node.signing.tickets.live() if ticket.psbt_id in wanted]
        precedents = self.node.node.signing.tickets.precedents
        for ticket in arrived:
            # The draft's screen could not show a refusal of its request.
            if ticket.state is State.OPEN and not precedents.is_refused(ticket.subject):
                with suppress(StateError):  # it has expired meanwhile
                    await self.node.approve_typed(ticket.request_id)
        await self.drop(lambda kept: any(ticket.psbt_id == kept.psbt_id for ticket in arrived))

    def _is_void(self, approval: DraftApproval) -> bool:
        is_frozen_since = self.node.judge.holds.count(approval.wallet_id) > approval.freezes
        return is_frozen_since or self.world.now().wall_ms > approval.until_ms

    def _read(self, key: str) -> tuple[DraftApproval, ...]:
        raw = self.journal.things.get(key)
        return decode(raw, ApprovalsRecord).approvals if raw else ()

    async def _store(self, waiting: list[DraftApproval], entered: list[DraftApproval] | None = None) -> None:
        things = {
            key: encode(ApprovalsRecord(tuple(wanted)))
            for key, wanted in ((APPROVALS, waiting), (ENTERED, entered))
            if wanted is not None and tuple(wanted) != self._read(key)
        }
        if things:
            await self.journal.commit(things=things)
        self.node.expects_request = bool(waiting)


def _limits_age(profile: Profile | None) -> bool:
    """Return True if a tier of `profile`, or of a profile that it extends, lets approvals expire early."""
    if profile is None:
        return False
    asks = (tier.then.ask for tier in profile.tiers)
    return any(ask is not None and ask.within_ms is not None for ask in asks) or _limits_age(profile.base)
