"""Writes onion messages (BOLT 4), and reads the replies to them."""

from __future__ import annotations

import hmac
from collections.abc import Mapping, Sequence
from itertools import pairwise

from curve import SecretScalar
from lightning.node_key import NodeKey
from lightning.onion.blinding import NEXT_KEY, NEXT_NODE, PATH_ID, Unblinded, blind
from lightning.onion.packet import ROOM_BYTES, BadOnion, framed_size, peel, wrap
from lightning.wire.codec import Reader, WireError, write_records
from lightning.wire.messages import OnionMessage
from taproot.lightning.blinded_paths import BlindedPath

REPLY_PATH, PATH_DATA, REQUEST, INVOICE, INVOICE_ERROR = 2, 4, 64, 66, 68
LARGE_ROOM_BYTES = 32_768


def joined(way: Sequence[bytes], path: BlindedPath, key: SecretScalar) -> BlindedPath:
    """Return the path along the nodes of `way`, the last of which is the first of `path`, and then along `path`."""
    if not (relays := _relays(way)):
        return path
    relays[-1][1][NEXT_KEY] = path.key
    start, _ = blind(relays, key)
    return start._replace(hops=start.hops + path.hops)


def path_along(way: Sequence[bytes], path_id: bytes, key: SecretScalar) -> tuple[BlindedPath, bytes]:
    """Return what `blind` does for a way. Its last node finds `path_id`, unless that is empty."""
    return blind([*_relays(way), (way[-1], {PATH_ID: path_id} if path_id else {})], key)


def write_message(path: BlindedPath, content: Mapping[int, bytes], session: SecretScalar) -> OnionMessage:
    """Return the message for a path's first node. Raise ValueError if even the large packet is too small."""
    *relays, (last, data) = path.hops
    hops = [(node, write_records([(PATH_DATA, sealed)])) for node, sealed in relays]
    hops.append((last, write_records([(PATH_DATA, data), *content.items()])))
    is_small = sum(framed_size(payload) for _, payload in hops) <= ROOM_BYTES
    return OnionMessage(
        path.key, wrap(hops, b"", session, ROOM_BYTES if is_small else LARGE_ROOM_BYTES).packet
    )


def read_message(node: NodeKey, message: OnionMessage, path_id: bytes) -> dict[int, bytes] | None:
    """Return the records of a valid message that ends here on the path with this id, and None for any other."""
    try:
        place = Unblinded(node, message.path_key)
        peeled = peel(place.key, message.packet, b"")
        records = dict(Reader(peeled.payload or b"").records())
        is_ours = hmac.compare_digest(place.read(records.pop(PATH_DATA, b"")).get(PATH_ID, b""), path_id)
    except (BadOnion, WireError, ValueError):
        return None
    is_known = all(number % 2 or number == REPLY_PATH or number >= REQUEST for number in records)
    has_one_subject = sum(number >= REQUEST for number in records) <= 1
    return records if is_ours and is_known and has_one_subject and peeled.inner is None else None


def _relays(way: Sequence[bytes]) -> list[tuple[bytes, dict[int, bytes]]]:
    return [(node, {NEXT_NODE: after}) for node, after in pairwise(way)]
