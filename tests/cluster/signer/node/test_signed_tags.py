"""A node signs a payment's tag once, unless the request names every earlier spend."""

from dataclasses import replace

import pytest
from msgspec import msgpack
from worlds.spends import payment
from worlds.tagged import OTHER_TAG, TAG, ask, refusals
from worlds.world import World

from cluster.devices.earlier_requests import read_shown
from cluster.protocol.messages.changes.tags import TAG_SIGNED, Tags
from cluster.protocol.messages.codec import SIGNATURE_DOMAIN, BadMessage, encode, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind, Request, SignedMessage
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import write_claim
from cluster.protocol.requests.subject import parse_request, read_once
from cluster.signer.node.requests.signed_tags import REMEMBERED_MS
from taproot import Claim, WalletPath


class TwoClients(World):
    clients = ("client", "laptop")


@pytest.fixture
def world():
    world = TwoClients()
    world.wallet = world.make_wallet()
    world.seats["laptop"].disk += world.seats["client"].disk
    world.restart("laptop")
    world.first = ask(world, world.wallet, "first", TAG)
    assert world.first.final is not None
    return world


def shown(world):
    return [read(record).txid for record in world.seats["client"].disk if record.kind == "spend-shown"]


@pytest.mark.parametrize("then", ["nothing", "restart", "snapshot"])
def test_another_spend_is_refused_and_its_client_is_shown_the_first(world, then):
    for name in () if then == "nothing" else world.node_names:
        if then == "snapshot":
            world.snapshot(name)
            assert all(record.kind != "tags-signed" for record, _ in world.chain(name).standing())
        world.restart(name)
    second = ask(world, world.wallet, "second", OTHER_TAG, TAG)
    assert (second.final, refusals(second)) == (None, {(TAG_SIGNED,)})
    assert shown(world) == [world.first.final.txid]


def test_a_retry_must_name_every_earlier_spend(world):
    first = world.first.final.txid
    second = ask(world, world.wallet, "second", TAG, earlier=(first,)).final.txid
    assert ask(world, world.wallet, "third", TAG, earlier=(second,)).final is None
    assert ask(world, world.wallet, "third", TAG, earlier=(second, first)).final is not None


def test_the_same_spend_another_tag_and_another_client_are_signed(world):
    assert ask(world, world.wallet, "first", TAG).final is not None
    assert ask(world, world.wallet, "second", OTHER_TAG).final is not None
    assert ask(world, world.wallet, "third", TAG, by="laptop").final is not None


def test_a_tag_counts_in_every_wallet(world):
    assert refusals(ask(world, world.make_wallet(1, "next"), "second", TAG)) == {(TAG_SIGNED,)}


def test_a_tag_is_free_after_90_days(world):
    world.advance(REMEMBERED_MS - 3_600_000)
    assert ask(world, world.wallet, "second", TAG).final is None
    world.advance(3_600_000)
    assert ask(world, world.wallet, "second", TAG).final is not None


def test_a_coordinator_cannot_strip_the_tags(world):
    request = world.first.request
    header, body = msgpack.decode(request.letter)
    for stripped in (body[:-2], [*body[:-2], None, body[-1]]):
        with pytest.raises(BadMessage) as refused:
            open_inner(SignedMessage(encode([header, stripped]), request.signature), Kind.REQUEST)
        assert refused.value.code == "letter-signature"


def test_a_request_of_release_15_keeps_its_id(world):
    view = world.request(world.wallet, payment(world.wallet))
    header, body = msgpack.decode(view.request.letter)
    letter = encode([header, body[:5]])
    stored = SignedMessage(letter, world.seats["client"].identity.sign(SIGNATURE_DOMAIN + letter))
    subject = parse_request(world.wallet, open_inner(stored, Kind.REQUEST))
    assert (subject.request_id, subject.tags) == (view.subject.request_id, None)


def test_only_its_own_other_request_for_the_same_payment_convinces_a_client(world):
    refused = ask(world, world.wallet, "second", TAG).subject
    first, wallets = world.first, world.client.book.by_id
    assert read_shown(first.request, refused, wallets, 0).tags == (TAG,)
    for request, subject in (
        (ask(world, world.wallet, "third", TAG, by="laptop").request, refused),
        (ask(world, world.wallet, "fourth", OTHER_TAG).request, refused),
        (first.request, first.subject),
        (first.request, replace(refused, tags=Tags(None, (TAG,), (first.final.txid,)))),
        (first.request, replace(refused, tags=None)),
    ):
        with pytest.raises(BadMessage) as bad:
            read_shown(request, subject, wallets, 0)
        assert bad.value.code == "earlier-request"


def test_a_proof_has_no_tags(world):
    body = Request(write_claim(Claim("mine", (WalletPath(0, 0),))), "", NO_ID, tags=Tags(None, (TAG,), ()))
    with pytest.raises(BadRequest) as bad:
        read_once(world.wallet, body, NO_ID)
    assert bad.value.code == "request-tags"
