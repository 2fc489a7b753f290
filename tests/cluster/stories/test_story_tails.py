"""A cluster carries the fields of a later release without reading them, and nobody gains by inventing one."""

import pytest
from worlds.evil import EvilCoordinator, signed_by
from worlds.spends import payment
from worlds.tails import EVEN, ODD, adding, with_tail
from worlds.values import replace
from worlds.world import World

from cluster.admin.node_facts import backup_file_of
from cluster.protocol.members.copies import open_backup
from cluster.protocol.messages.codec import Message, decode, encode, stored_message
from cluster.protocol.messages.kinds import (
    NO_ID,
    DrillRequest,
    Kind,
    Order,
    PolicyChange,
    Request,
)
from cluster.protocol.records.journal import FrozenRecord
from cluster.protocol.records.table import note, read
from cluster.protocol.requests.drills import drill_id
from cluster.protocol.requests.policy_changes import terms_of
from cluster.protocol.requests.subject import describe
from cluster.protocol.wallets.charter import Charter


def requests_at(world, name):
    records = (read(record) for record in world.seats[name].disk if record.kind == "request")
    return [stored_message(record.request).body for record in records]


def test_a_cluster_signs_when_every_message_has_an_odd_field():
    world = World()
    world.hook = adding(world, ODD, set(world.seats))
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    assert world.run(lambda: view.final is not None)
    assert not [record for seat in world.seats.values() for record in seat.disk if record.kind == "complaint"]
    for name in ("coord", "node0"):
        world.restart(name)
        assert [request.ext for request in requests_at(world, name)] == [ODD]


def test_no_request_with_an_unknown_even_field_is_judged():
    world = World()
    wallet = world.make_wallet()
    evil, request = EvilCoordinator(world), world.request(wallet, payment(wallet)).request
    assert evil.propose("node0", with_tail(request, EVEN, world.seats["client"].identity)) == []
    assert requests_at(world, "node0") == []
    assert evil.propose("node0", request) != []


def test_odd_fields_get_a_coordinator_no_second_signature():
    world = World()
    wallet = world.make_wallet()
    world.run(ms=200)
    evil, view = EvilCoordinator(world), world.request(wallet, payment(wallet))
    order = Order(tuple(evil.entry(name, view.request) for name in ("node0", "node1")))
    for number in (1, 3, 5):
        signed = evil.message_signer.send(
            Kind.ORDER,
            world.seats["node0"].identity.public,
            order,
            wallet_id=wallet.wallet_id,
            request_id=view.subject.request_id,
            expires_at_ms=world.now.wall_ms + 60_000,
        )
        evil.hand_over("node0", with_tail(signed, ((number, b""),), world.seats["coord"].identity))
        evil.propose("node0", with_tail(view.request, ((number, b""),), world.seats["client"].identity))
    assert len(signed_by(world, "node0")) == len(requests_at(world, "node0")) == 1


def test_an_even_field_changes_the_ids_of_requests_but_not_of_their_spend():
    world = World()
    wallet = world.make_wallet()
    header = stored_message(world.request(wallet, psbt := payment(wallet)).request).header
    change = PolicyChange(*[0] * len(PolicyChange.__match_args__))
    change = replace(change, base_digest=NO_ID, digest=NO_ID, nonce=NO_ID)

    def ids(tail):
        subject = describe(wallet, Request(psbt, "", NO_ID, ext=tail), NO_ID)
        return {
            "spend": subject.spend_id,
            "request": subject.request_id,
            "psbt": subject.psbt_id,
            "drill": drill_id(
                NO_ID, NO_ID, replace(DrillRequest(0, 0, 0), nonce=NO_ID, copy=NO_ID, ext=tail)
            ),
            "change": terms_of(Message(header, replace(change, ext=tail), None)).id,
        }

    plain = ids(())
    assert ids(ODD) == plain
    assert [name for name, value in ids(EVEN).items() if value == plain[name]] == ["spend"]


def test_a_charter_keeps_an_odd_field_through_a_restart_and_a_backup():
    world = World()
    charter = replace(world.charter(), ext=ODD)
    world.charter = lambda *_: charter
    world.make_wallet()
    world.restart("node0")
    node = world.node("node0")
    [plan] = node.keygen.plans.values()
    file = backup_file_of(node, world.watch.judges["node0"].inner, encode(world.roster), plan).file
    backup, wallet = open_backup(file.encode())
    assert (backup.charter, wallet.charter) == (encode(charter), charter)
    assert replace(wallet, charter=replace(charter, ext=())).acknowledgement != wallet.acknowledgement
    with pytest.raises(ValueError, match="upgrade"):
        decode(encode(replace(charter, ext=EVEN)), Charter)


@pytest.mark.parametrize("name", ["node0", "coord"])
def test_a_stored_odd_field_is_replayed_and_an_even_one_asks_for_an_upgrade(name):
    world = World()
    disk = world.seats[name].disk
    disk.append(note(FrozenRecord(0, "why", ext=ODD)))
    world.restart(name)
    [stored] = (record for record in disk if record.kind == "frozen")
    assert (read(stored).ext, note(read(stored))) == (ODD, stored)
    disk.append(note(FrozenRecord(0, "why", ext=EVEN)))
    with pytest.raises(ValueError, match=r"^record \d+ \(frozen\).* a newer release; upgrade Assent$"):
        world.restart(name)
