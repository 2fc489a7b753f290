"""The approvals that an owner gave to drafts on this phone, kept until their signing requests arrive."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import StateError
from cluster.messages.codec import decode, encode
from cluster.messages.types import Bytes32
from cluster.node.ticket import State
from cluster.phone.host import Journal, PhoneHost
from cluster.phone.node import PhoneNode
from cluster.requests.subject import Subject
from policy.profile.profile import Profile

__all__ = ["APPROVALS", "OwnApprovals"]

APPROVALS = "approvals"
"""The storage key of the approvals."""

LONGEST_MS = 7 * 86_400_000
"""The longest deadline that a payment has, and so the longest that the first device can have an approval kept."""

PROMPT_MS = 30_000
"""How long an approval waits for its request if the policy limits the age of approvals (`within`)."""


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
        raw = self.journal.things.get(APPROVALS)
        return decode(raw, ApprovalsRecord).approvals if raw else ()

    async def add(self, shown: Subject, deadline_s: int) -> None:
        """Store the owner's approval of the draft `shown`."""
        wallet_id, now_ms = shown.wallet.wallet_id, self.world.now().wall_ms
        life_ms = PROMPT_MS if _limits_age(self.node.judge.profiles.profile_for(wallet_id)) else LONGEST_MS
        until_ms, freezes = min(deadline_s * 1000, now_ms + life_ms), self.node.judge.holds.count(wallet_id)
        others = [other for other in self.waiting if other.psbt_id != shown.psbt_id]
        await self._store(*others, DraftApproval(wallet_id, shown.psbt_id, until_ms, freezes, ""))

    async def assign(self, psbt_id: bytes, payment_id: str) -> None:
        """Note which payment an approval belongs to, so that it can be dropped when that payment stops."""
        await self._store(
            *(
                replace(kept, payment_id=payment_id) if kept.psbt_id == psbt_id else kept
                for kept in self.waiting
            )
        )

    async def drop(self, is_obsolete: Callable[[DraftApproval], bool]) -> None:
        """Delete the approvals for which `is_obsolete` returns True."""
        await self._store(*(kept for kept in self.waiting if not is_obsolete(kept)))

    async def apply(self) -> None:
        """Approve each open request whose PSBT the owner approved, and drop the approvals that are used or void."""
        await self.drop(self._is_void)
        wanted = {kept.psbt_id for kept in self.waiting}
        if not wanted:
            return
        arrived = [ticket for ticket in self.node.node.signing.tickets.live() if ticket.psbt_id in wanted]
        for ticket in arrived:
            if ticket.state is State.OPEN:
                with suppress(StateError):  # it has expired meanwhile
                    await self.node.approve_typed(ticket.request_id)
        await self.drop(lambda kept: any(ticket.psbt_id == kept.psbt_id for ticket in arrived))

    def _is_void(self, approval: DraftApproval) -> bool:
        is_frozen_since = self.node.judge.holds.count(approval.wallet_id) > approval.freezes
        return is_frozen_since or self.world.now().wall_ms > approval.until_ms

    async def _store(self, *approvals: DraftApproval) -> None:
        if approvals != self.waiting:
            await self.journal.commit(things={APPROVALS: encode(ApprovalsRecord(approvals))})
        self.node.expects_request = bool(approvals)


def _limits_age(profile: Profile | None) -> bool:
    """Return True if a tier of `profile`, or of a profile that it extends, lets approvals expire early."""
    if profile is None:
        return False
    asks = (tier.then.ask for tier in profile.tiers)
    return any(ask is not None and ask.within_ms is not None for ask in asks) or _limits_age(profile.base)
