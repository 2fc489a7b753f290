"""The phone goes to the safe: it keeps a bundle and its answer in the journal, so both outlast a lock.

Imported at the first trip only, as a waiting phone has no memory to spare.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from cluster.airgap.collector import Collector
from cluster.airgap.limits import TooManyFrames
from cluster.airgap.qr import modules
from cluster.airgap.series import Series, series
from cluster.errors import Misbehaviour, PeerError, StateError, UsageError
from cluster.messages.codec import decode, encode
from cluster.messages.offline import BundleAsk, BundleTold, Outcome
from cluster.messages.types import SignedMessage
from cluster.offline.envelope import Back, There, unwrap, wrap
from cluster.offline.round_trip import Brought, refusing
from cluster.offline.told import names, trouble
from cluster.phone.node import PhoneNode
from cluster.phone.world import ROUND_TRIP, Journal, World
from cluster.requests.bundles import read_answer, read_bundle
from cluster.requests.confirmation_code import request_words

__all__ = ["Carrying"]

PATIENCE_MS = 30_000

Facts = dict[str, object]


class RoundTripRecord(Struct, array_like=True, frozen=True):
    """The bundle, the answer once it is taken, and what the coordinator last said to that answer."""

    bundle: SignedMessage
    answer: SignedMessage | None = None
    told: BundleTold | None = None


class Carrying:
    """The trips of a running phone, each under its request's id in hex."""

    def __init__(self, node: PhoneNode, journal: Journal, world: World) -> None:
        self._node, self._roster, self._journal, self._world = node, node.roster, journal, world
        self._turn = asyncio.Lock()  # a node's courier has one errand at a time
        self._collector = Collector()
        self._shown: dict[tuple[str, str, int], Series] = {}

    async def export(self, request: str, to: str) -> Facts:
        """Fetch and keep the bundle; or say `which` devices it could be for."""
        nodes = tuple(one.identity for one in self._roster.nodes if one.name == to)
        told = await self._ask(BundleAsk(nodes, request))
        if told.outcome is Outcome.WHICH_NODE:
            others = set(told.nodes) - {self._node.identity.public}
            return {"which": [one.name for one in self._roster.nodes if one.identity in others]}
        if told.outcome is Outcome.FINAL:
            raise UsageError("the online devices have just signed it: no trip is needed")
        if told.bundle is None:
            raise trouble(told, self._roster, is_import=False)
        with refusing():
            header, _, _ = read_bundle(told.bundle, self._roster, next(iter(nodes), None))
        if header.request_id.hex() != request:
            raise Misbehaviour("the coordinator gave another bundle than was asked for")
        self._read(told.bundle)
        await self._keep(request, RoundTripRecord(told.bundle))
        return {}

    async def round_trip(self, request: str) -> Facts:
        """What the owner takes along, and how far the trip has come."""
        kept = self._kept(request)
        brought, told = self._read(kept.bundle), kept.told
        header, name_of = brought.header, self._roster.name_of
        return {
            "to": name_of(header.addressee),
            "file": wrap(There(kept.bundle)).hex(),
            "match_words": request_words(header.request_id),
            "good_until_ms": header.expires_at_ms,
            "approved": sorted(name_of(node) for node, one in brought.reserved.items() if one.entry),
            "outcome": told.outcome.value if told else "held" if kept.answer else "",
            "who": names(told, self._roster) if told else "",
        }

    async def frame(self, request: str, form: str, version: int, step: int) -> Facts:
        """One code of the animation, and how many a reader needs; 0 where they would be too many."""
        key = request, form, version
        if key not in self._shown:
            with suppress(TooManyFrames):
                self._shown = {key: series(wrap(There(self._kept(request).bundle)), form, version)}
        shown = self._shown.get(key)
        if shown is None:
            return {"count": 0}
        # Another mask in each round: a frame that a camera cannot read looks different the next time.
        rows = modules(shown.frame(step), version, mask=(2 + step // shown.count) % 8)
        return {"count": shown.count, "rows": ["".join(map(str, row)) for row in rows]}

    async def take(self, request: str, data: bytes, *, is_first: bool, is_all: bool) -> Facts:
        """Take a file, a text or one more frame; a whole answer is checked and kept."""
        if is_first:
            self._collector = Collector()
        progress = self._collector.add(data)
        if is_all or progress.is_complete:
            answer = self._answer(request, self._collector.bundle())
            await self._keep(request, RoundTripRecord(self._kept(request).bundle, answer))
        return {"have": progress.have, "needed": progress.needed}

    async def hand_in(self, request: str) -> Facts:
        """Give the answer to the coordinator, and keep its word. The same answer again does no harm."""
        kept = self._kept(request)
        if kept.answer is None:
            raise StateError("this phone holds no answer yet")
        told = await self._ask(BundleAsk(answer=kept.answer))
        if self._kept(request) == kept:  # the owner may have begun anew meanwhile
            await self._keep(request, replace(kept, told=BundleTold(told.outcome, told.nodes)))
        return {}

    async def forget(self, request: str) -> Facts:
        """Drop bundle and answer; the request itself stays as it is."""
        await self._keep(request, None)
        return {}

    def _answer(self, request: str, data: bytes) -> SignedMessage:
        content = unwrap(data)
        if not isinstance(content, Back):
            raise UsageError("this is not an answer: bring what `assent offline sign` gives")
        with refusing("answer"):
            header, _, _ = read_answer(content.answer, self._roster)
        if header.request_id.hex() != request:
            raise UsageError("this answer is about another request")
        return content.answer

    def _read(self, bundle: SignedMessage) -> Brought:
        with refusing():
            return Brought.read(bundle, self._roster, read_bundle(bundle, self._roster, None)[0].addressee)

    def _kept(self, request: str) -> RoundTripRecord:
        raw = self._journal.things.get(ROUND_TRIP + request)
        if not raw:
            raise StateError("this phone carries nothing for this request")
        return decode(raw, RoundTripRecord)

    async def _keep(self, request: str, kept: RoundTripRecord | None) -> None:
        await self._journal.commit(things={ROUND_TRIP + request: b"" if kept is None else encode(kept)})
        self._shown = {}

    async def _ask(self, asked: BundleAsk) -> BundleTold:
        node, world = self._node.node, self._world
        async with self._turn:
            await self._node.running.do(lambda now, entropy: node.carry(asked, now, entropy))
            end_ms = world.now().monotonic_ms + PATIENCE_MS
            # Not `is_done`: a phone has a line to the first coordinator only.
            while node.courier.told is None:
                if world.now().monotonic_ms > end_ms:
                    raise PeerError("the first device does not answer")
                await world.pause(50)
            return node.courier.told
