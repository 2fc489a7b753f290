"""Channel members check no release among themselves, so under one version of the rules their messages never change."""

import lzma

from msgspec import Raw, msgpack
from stored.channels.record_members import ITEMS, SENDER, signed_messages
from stored.stored_channels import SAMPLES
from worlds.channel_fellows import Unhosted
from worlds.channels import Cluster

from cluster.features.channels.protocol.members.exchange import Ask
from cluster.features.channels.protocol.members.signing_orders import AskClaimNonces
from cluster.features.channels.signer.fellows import _parsed, _payloads
from cluster.features.channels.signer.part import channels_of
from cluster.protocol.messages.codec import open_message
from lightning.log.state import RULES
from lightning.values import Refusal
from lightning.views import Claim, ClaimKind

KINDS = {kind.__struct_config__.tag: kind for kind in ITEMS}


def stored():
    data = lzma.decompress((SAMPLES / f"members-rules-{RULES}.msgpack.xz").read_bytes())
    return msgpack.decode(data, type=list[tuple[bytes, bytes]])


def test_a_member_reads_every_stored_message():
    tags = set()
    for letter, signature in stored():
        payload = open_message(letter, signature, SENDER.public).body.payload
        [item] = msgpack.decode(payload, type=list[Raw])
        if (tag := msgpack.decode(item).get("type")) in KINDS:
            assert list(_payloads([_parsed(item, KINDS[tag])])) == [payload]
            tags.add(tag)
    assert tags == KINDS.keys()


def test_a_member_writes_the_stored_bytes():
    assert signed_messages() == stored(), "members of other releases refuse this; it needs new channel rules"


def test_the_sample_has_every_kind_of_item():
    cluster = Cluster(books=0)
    assert channels_of(cluster.node("node0")).fellows._readers.keys() | {"chain", "retired"} == KINDS.keys()


def test_a_refusal_reaches_a_fellow_as_one_text(monkeypatch):
    def refuse(*_):
        raise Refusal("a", "why", "advice")

    cluster = Unhosted(books=0)
    cluster.stop("node0")
    monkeypatch.setattr(cluster.member("node1"), "obey", refuse)
    ask = Ask(bytes(32), AskClaimNonces(Claim(bytes(32), ClaimKind.DELAYED, bytes(32), 500), (0, 1)))
    [reply] = (item["reply"] for item in cluster.say("node0", "node1", ask) if item["type"] == "answer")
    assert reply == {"type": "refused", "tag": "a", "reason": "why; advice"}
