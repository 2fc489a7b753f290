"""Encodes examples of all that the members of a channel wallet send each other (README.md)."""

import lzma
import sys
from pathlib import Path

from msgspec import inspect, msgpack
from msgspec.structs import replace
from stored.record_examples import example
from worlds.world import TestIdentity

from cluster.features.channels.protocol.clients.requests import CloseChannel, Request
from cluster.features.channels.protocol.members import orders
from cluster.features.channels.protocol.members.addresses import Addresses
from cluster.features.channels.protocol.members.chain import ChainTalk
from cluster.features.channels.protocol.members.exchange import Answer, Ask, ShownEntry, Summary
from cluster.features.channels.protocol.members.pieces import AskPieces, Pieces
from cluster.features.channels.protocol.members.signing_orders import ClaimParts, Nonces
from cluster.features.channels.signer.changes import Retired
from cluster.features.channels.signer.fellows import _payloads
from cluster.protocol.messages.channels import ChannelPayload
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Kind

ITEMS = (
    *(Summary, ShownEntry, Ask, Answer, Pieces, AskPieces, Addresses, ChainTalk, Retired),
    *(orders.CatchUp, orders.Publish, orders.ShowRevocation),
)
REPLIES = orders.ExitOpening, Nonces, ClaimParts
"""What answers an `Ask`, besides a refusal with its tag and reason. The other replies go only to coordinators."""

VARIANTS = 24
"""More than the members of any union or enum."""

SENDER = TestIdentity("member")


def examples(kind):
    """Return distinct values of a type, which together have every field and every member of each union."""
    if kind is Answer:
        replies = [orders.Refused("a", "a"), *(reply for each in REPLIES for reply in examples(each))]
        return [Answer(bytes(32), reply) for reply in replies]
    if kind is Addresses:  # an endpoint has a pattern
        [signed] = example(inspect.type_info(kind), 1).signed
        return [Addresses((replace(signed, address=replace(signed.address, endpoint="tcp://a:1")),))]
    return list(dict.fromkeys(example(inspect.type_info(kind), variant) for variant in range(VARIANTS)))


def signed_messages():
    """Return a signed message for each example. Members pass on the requests to close, so those too."""
    signer = MessageSigner(SENDER, bytes(32), bytes(16))
    items = [item for kind in ITEMS for item in examples(kind)]
    items += map(Request, examples(CloseChannel))
    bodies = (ChannelPayload(payload) for item in items for payload in _payloads([item]))
    sent = (
        signer.send(Kind.CHANNEL_FELLOW, bytes(32), body, expires_at_ms=1, wallet_id=bytes(32))
        for body in bodies
    )
    return [(message.letter, message.signature) for message in sent]


if __name__ == "__main__":
    Path(sys.argv[1]).write_bytes(lzma.compress(msgpack.encode(signed_messages())))
