"""Chooses the bundle to answer among the files on a drive. Nothing here is verified; the chosen bundle is, later."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import AnswerEnvelope, BundleEnvelope, Content
from cluster.features.airgap.protocol.bundles import answered_date_ms
from cluster.protocol.messages.codec import BadMessage, open_inner
from cluster.protocol.messages.kinds import NO_ID, Header, Kind
from cluster.protocol.messages.spending.offline import Bundle

__all__ = ["unanswered_bundles"]


@dataclass(frozen=True, slots=True)
class _Found:
    envelope: BundleEnvelope
    header: Header
    made_at_ms: int


def unanswered_bundles(
    contents: Sequence[Content], me: bytes, only: bytes | None = None
) -> list[BundleEnvelope]:
    """Return the bundles for the signer `me` that have no answer among `contents`, the newest first.

    Leave out those that a newer one replaces or shows to be expired, and with `only` those of other requests.
    Raise UsageError if none is left.
    """
    bundles = sorted(_bundles(contents), key=lambda found: -found.made_at_ms)
    own = [
        found for found in bundles if found.header.addressee == me and only in {None, found.header.request_id}
    ]
    if not own:
        fault = "its bundles are for another signer or wallet" if bundles else "it has no bundle or QR image"
        fault = fault if only is None else "it has no bundle of the waiting payment"
        raise UsageError(f"{fault}; export one to this folder on an online device", code="no-images")
    answered, newest = set(_answered(contents, me)), dict[bytes, _Found]()
    for found in own:
        newest.setdefault(found.header.request_id, found)
    due = [
        found.envelope
        for request_id, found in newest.items()
        if (request_id, found.made_at_ms) not in answered
        # A bundle without a payment may need no answer, so only its age tells that it was read.
        and (found is own[0] or (request_id != NO_ID and found.header.expires_at_ms >= own[0].made_at_ms))
    ]
    if not due:
        raise UsageError(
            "its bundle is already answered; take the drive back, or name the bundle's file to answer it again",
            code="bundle-outdated",
        )
    return due


def _bundles(contents: Iterable[Content]) -> Iterable[_Found]:
    for content in contents:
        if isinstance(content, BundleEnvelope):
            with suppress(BadMessage):
                message = open_inner(content.bundle, Kind.BUNDLE)
                assert isinstance(message.body, Bundle)
                yield _Found(content, message.header, message.body.made_at_ms)


def _answered(contents: Iterable[Content], me: bytes) -> Iterable[tuple[bytes, int | None]]:
    for content in contents:
        if isinstance(content, AnswerEnvelope):
            with suppress(BadMessage):
                header = open_inner(content.answer, Kind.BUNDLE_ANSWER).header
                if header.sender == me:
                    yield header.request_id, answered_date_ms(content.answer)
