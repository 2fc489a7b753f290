"""Relays a signing request to an air-gapped signer as a file or QR code, and brings its answer back.

The request and answer are stored, so locking the phone loses neither. To save memory, import this module late.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress

from msgspec import Struct
from msgspec.structs import replace

from cluster.errors import Misbehaviour, PeerError, StateError, UsageError
from cluster.features.airgap.device.envelope import AnswerEnvelope, BundleEnvelope, unwrap, wrap
from cluster.features.airgap.device.errors import bundle_error, names, signer_names
from cluster.features.airgap.device.round_trip import VerifiedBundle, rejecting_bad_messages
from cluster.features.airgap.encodings.collector import Collector
from cluster.features.airgap.encodings.limits import TooManyFrames
from cluster.features.airgap.encodings.qr import modules
from cluster.features.airgap.encodings.series import Series, series
from cluster.features.airgap.protocol.bundles import read_answer, read_bundle
from cluster.features.airgap.protocol.refusals import asks_for_proof, refusal_warnings
from cluster.features.phone.device.host import ROUND_TRIP, Journal, PhoneHost
from cluster.features.phone.device.node import PhoneNode
from cluster.features.phone.device.wallet.own_approvals import OwnApprovals
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.spending.offline import BundleAsk, BundleReply, Outcome
from cluster.protocol.messages.types import SignedMessage
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.requests.precedents import warning_kinds
from cluster.protocol.requests.subject import request_number
from cluster.protocol.roster.roster import Roster

__all__ = ["Carrying"]

PATIENCE_MS = 30_000

Facts = dict[str, object]


class RoundTripRecord(Struct, array_like=True, frozen=True):
    """A stored exchange with an air-gapped signer: request file, answer, and the coordinator's reply (`told`)."""

    bundle: SignedMessage
    answer: SignedMessage | None = None
    told: BundleReply | None = None


class Carrying:
    """The phone's actions for relaying a signing request to an air-gapped signer. `request` is always a hex id."""

    def __init__(self, node: PhoneNode, journal: Journal, world: PhoneHost) -> None:
        self._node, self._journal, self._world = node, journal, world
        self._lock = asyncio.Lock()  # the node handles one bundle request at a time
        self._collector = Collector()
        self._frames: dict[tuple[str, str, int], Series] = {}

    @property
    def _roster(self) -> Roster:
        return self._node.roster

    async def export(self, request: str, to: str) -> Facts:
        """Fetch from the coordinator, and store, the file that asks the air-gapped signer `to` to sign
        `request`.

        Return {} on success, or {"which": [names]} if the user must first choose among several signers.
        """
        named = signer_names(self._roster)
        nodes = tuple(key for key, name in named.items() if name == to)
        reply = await self._ask(BundleAsk(nodes, request))
        if reply.outcome is Outcome.WHICH_NODE:
            others = set(reply.nodes) - {self._node.identity.public}
            return {"which": [name for key, name in named.items() if key in others]}
        if reply.outcome is Outcome.FINAL:
            raise UsageError(
                "the online devices have just signed this request, so no round trip is needed",
                code="already-signed",
            )
        if reply.bundle is None:
            raise bundle_error(reply, self._roster, is_import=False)
        with rejecting_bad_messages():
            header, _, _ = read_bundle(reply.bundle, self._roster, next(iter(nodes), None))
        if header.request_id.hex() != request:
            raise Misbehaviour("the coordinator sent the bundle of a different request", code="wrong-bundle")
        self._read(reply.bundle)
        await self._store(request, RoundTripRecord(reply.bundle))
        return {}

    async def round_trip(self, request: str) -> Facts:
        """Return what the page shows of an exchange with an air-gapped signer: the request file and its status."""
        record = self._stored(request)
        brought, reply = self._read(record.bundle), record.told
        header, name_of = brought.header, self._roster.name_of
        warnings = refusal_warnings(header.request_id, brought.bundle, brought.letters, self._roster)
        return {
            "to": signer_names(self._roster)[header.addressee],
            "file": wrap(BundleEnvelope(record.bundle)).hex(),
            "match_words": request_words(header.request_id),
            "good_until_ms": header.expires_at_ms,
            "approved": sorted(
                name_of(node) for node, reservation in brought.reserved.items() if reservation.entry
            ),
            "warnings": warnings,
            "warning_kinds": warning_kinds(warnings),
            "number": self._own_number(header.request_id),
            "needs_own": self._needs_own(brought),
            "is_proof": asks_for_proof(brought.letters),
            "outcome": reply.outcome.value if reply else "held" if record.answer else "",
            "who": names(reply, self._roster) if reply else "",
        }

    async def frame(self, request: str, form: str, version: int, step: int) -> Facts:
        """Return frame `step` of the request's animated QR code, with a frame `count` that is 0 if it is too large."""
        key = request, form, version
        if key not in self._frames:
            with suppress(TooManyFrames):
                self._frames = {
                    key: series(wrap(BundleEnvelope(self._stored(request).bundle)), form, version)
                }
        frames = self._frames.get(key)
        if frames is None:
            return {"count": 0}
        # Change the mask in each cycle, so that a frame that the camera cannot read looks different next time.
        rows = modules(frames.frame(step), version, mask=(2 + step // frames.count) % 8)
        return {"count": frames.count, "rows": ["".join(map(str, row)) for row in rows]}

    async def take(self, request: str, data: bytes, *, is_first: bool, is_all: bool) -> Facts:
        """Read one piece (file, text or QR frame) of an air-gapped signer's answer. Store the answer once complete."""
        if is_first:
            self._collector = Collector()
        progress = self._collector.add(data)
        if is_all or progress.is_complete:
            answer = self._answer(request, self._collector.bundle())
            await self._store(request, RoundTripRecord(self._stored(request).bundle, answer))
        return {"have": progress.have, "needed": progress.needed}

    async def hand_in(self, request: str) -> Facts:
        """Submit the air-gapped signer's answer to the coordinator, and store the reply. Repeating this is harmless."""
        record = self._stored(request)
        if record.answer is None:
            raise StateError("this phone has no answer to submit; scan the air-gapped signer's answer first")
        reply = await self._ask(BundleAsk(answer=record.answer))
        if self._stored(request) == record:  # the owner may have restarted the round trip meanwhile
            await self._store(request, replace(record, told=BundleReply(reply.outcome, reply.nodes)))
        return {}

    async def forget(self, request: str) -> Facts:
        """Delete the files stored for an exchange with an air-gapped signer, without cancelling the signing request."""
        await self._store(request, None)
        return {}

    def _own_number(self, request_id: bytes) -> str:
        """Return the number of a payment that was entered here. Any other must be read on the requesting device."""
        ticket = self._node.node.ticket(request_id)
        entered = {kept.psbt_id for kept in OwnApprovals(self._node, self._journal, self._world).entered}
        return request_number(request_id) if ticket is not None and ticket.psbt_id in entered else ""

    def _needs_own(self, brought: VerifiedBundle) -> bool:
        """Return True if every quorum in a bundle has this phone, whose nonces last only while it is unlocked."""
        wallet = self._node.node.keygen.wallets.get(brought.header.wallet_id)
        me = None if wallet is None else wallet.charter.participant(self._node.identity.public)
        return all(me in quorum.online for quorum in brought.bundle.quorums)

    def _answer(self, request: str, data: bytes) -> SignedMessage:
        content = unwrap(data)
        if not isinstance(content, AnswerEnvelope):
            raise UsageError(
                "this is not an answer; scan the output of `assent offline sign`", code="not-an-answer"
            )
        with rejecting_bad_messages("answer"):
            header, _, _ = read_answer(content.answer, self._roster)
        if header.request_id.hex() != request:
            raise UsageError("this answer belongs to a different request", code="wrong-request")
        return content.answer

    def _read(self, bundle: SignedMessage) -> VerifiedBundle:
        with rejecting_bad_messages():
            return VerifiedBundle.read(
                bundle, self._roster, read_bundle(bundle, self._roster, None)[0].addressee
            )

    def _stored(self, request: str) -> RoundTripRecord:
        raw = self._journal.things.get(ROUND_TRIP + request)
        if not raw:
            raise StateError("this phone has no bundle for this request")
        return decode(raw, RoundTripRecord)

    async def _store(self, request: str, record: RoundTripRecord | None) -> None:
        await self._journal.commit(things={ROUND_TRIP + request: b"" if record is None else encode(record)})
        self._frames = {}

    async def _ask(self, asked: BundleAsk) -> BundleReply:
        node, world = self._node.node, self._world
        async with self._lock:
            await self._node.running.do(lambda now, entropy: node.carry(asked, now, entropy))
            end_ms = world.now().monotonic_ms + PATIENCE_MS
            # `is_done` would wait for every coordinator, and a phone connects only to the first.
            while node.courier.told is None:
                if world.now().monotonic_ms > end_ms:
                    raise PeerError(
                        "the first device does not answer; check that `assent run` is running there",
                        code="first-device-unreachable",
                    )
                await world.pause(50)
            return node.courier.told
