# tier: all
"""Another coordinator becomes the host on the approval of t owners, and nobody else gets the node key."""

from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.channel_hosts import OWN_KEYS, Hosts
from worlds.channel_members import HOST, OTHER
from worlds.channels import ADDRESS, NODE_ID, NODE_KEY
from worlds.controlled import call, code_of
from worlds.nested import fresh
from worlds.oracles import DEEP, chain_section

from cluster.admin.control.channel_requests import ApproveHost
from cluster.admin.control.member_requests import SuspendMember
from cluster.admin.control.requests import FreezeWallet
from cluster.features.channels.host.records import Proposed, Stored
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.host_requests import NameHost, SetAddress
from cluster.features.channels.protocol.clients.payments import AskInvoices, OldInvoice, RestoreInvoices
from cluster.features.channels.protocol.members import hosts
from cluster.features.channels.protocol.members.hosts import Appointment, AskIdentity, KeepNotes, ShowHost
from cluster.features.channels.protocol.members.orders import Opening, Propose, Refused
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.chain.shared_chain import SharedChain
from cluster.features.channels.signer.member import NOT_THE_HOST
from cluster.features.channels.signer.recovery.hosts import (
    HOST_ASKED,
    HOST_CHANGED,
    MAX_CHANGES_AN_HOUR,
    NOT_APPOINTED,
)
from cluster.io.settings.files import profile_of_text
from cluster.protocol.records.channel.channels import ChannelHostRecord
from cluster.protocol.records.table import note
from cluster.protocol.requests.service.channel_results import ChannelPhase
from curve import Point
from frost.locks import make_lock
from lightning.book import Purpose
from lightning.log.certificates import entry_hash
from lightning.log.steps import Entry, Preimage
from lightning.node_key import identity_label
from lightning.preimages import hash_of
from lightning.values import encode
from lightning.views import Ending


def noted(cluster):
    cluster.wait(lambda: all(cluster.member(name).hosts.kept.identity for name in cluster.node_names))
    cluster.run(ms=4_000)
    return cluster


def keeps(cluster, name):
    return cluster.member(name).hosts.kept


def test_a_new_host_finishes_what_the_old_one_left_and_the_old_one_steps_down():
    cluster = Hosts(3, 4).open()
    cluster.pay_invoice(cluster.peer_invoice(40_000_000)[0])
    asked = cluster.new_invoice(5_000_000)
    cluster.new_invoice = lambda msat: asked
    unpaid = cluster.invoice(5_000_000)
    del cluster.new_invoice
    accepted = noted(cluster).invoice(6_000_000)
    cluster.peer.network.is_holding = True
    invoice, preimage = cluster.peer_invoice(4_000_000)
    order = cluster.order(invoice)
    with pytest.raises(AssertionError):
        cluster.settle_orders(order, ms=1)
    cluster.tamper = lambda member, order, reply: None if isinstance(order, AskPreimage) else reply
    [htlc] = cluster.peer.pay(accepted.invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.hosted().parts.records.state.accepted)
    cluster.stop(HOST)
    cluster.stop("node3")
    cluster.tamper = None
    cluster.shelves[OTHER] |= cluster.books

    cluster.hand_to(OTHER)
    cluster.wait(lambda: htlc in cluster.peer.results)
    assert cluster.status().node_id == NODE_ID and cluster.calls[-1] == (OTHER, ADDRESS)
    assert NODE_KEY.secret.expose() not in b"".join(
        record.body + record.side for record in cluster.seats[OTHER].disk
    )
    news = cluster.ask_news(AskInvoices((accepted.payment_hash, unpaid.payment_hash))).invoices
    assert news[0].preimage == cluster.peer.results[htlc] and news[1].refused.tag == Trouble.UNKNOWN_INVOICE
    cluster.peer.release()
    assert cluster.settle_orders(order)[0].preimage == preimage

    foreign = OldInvoice(asked.lock, cluster.peer_invoice(5_000_000)[0])
    assert cluster.ask_news(RestoreInvoices((foreign,))).invoices[0].refused.tag == Trouble.BAD_REQUEST
    cluster.ask_news(RestoreInvoices((OldInvoice(asked.lock, unpaid.invoice),)))
    for name in (OTHER, HOST, "node3"):
        cluster.restart(name)
    cluster.calls.clear()
    cluster.wait(lambda: cluster.hosted().parts.channels and cluster.peer.is_live and cluster.connection)
    assert hash_of(cluster.be_paid(unpaid)[0]) == unpaid.payment_hash
    cluster.wait(lambda: keeps(cluster, "node3").appointment)
    assert "no longer the host" in cluster.told(HOST, HOST_CHANGED)[0]
    assert {name for name, _ in cluster.calls} == {OTHER} and cluster.running_host(HOST).node_key is None


def test_a_new_host_completes_the_entry_that_one_member_holds_and_closes_without_a_book():
    cluster = noted(Hosts().open())
    records = cluster.hosted().parts.records
    held = Entry(records.state.height + 1, records.certificate)
    assert not isinstance(cluster.order_of(HOST, "node2", Propose(held)), Refused)
    cluster.stop(HOST)
    cluster.hand_to(OTHER)
    cluster.wait(lambda: cluster.peer.is_live and cluster.connection)
    assert cluster.status().state.height == held.height
    assert cluster.shown().trouble.tag == Trouble.NO_BOOK
    cluster.close()
    assert cluster.finish().view.ending is Ending.MUTUAL


def test_a_host_from_its_seed_phrase_gets_the_changed_address_from_the_members():
    cluster = noted(Hosts().open())
    assert cluster.about_host(SetAddress(fresh(), "a:1")).refused.tag == Trouble.UNKNOWN
    assert cluster.about_host(SetAddress(cluster.channel_id, "a:0")).refused.tag == Trouble.BAD_REQUEST
    assert cluster.about_host(SetAddress(cluster.channel_id, "a:1"), OTHER).refused.tag == Trouble.NOT_HOST
    assert cluster.about_host(SetAddress(cluster.channel_id, "moved.example:1")).refused is None
    lock = keeps(noted(cluster), "node0").identity
    cluster.stop("node1")
    cluster.order_of(HOST, "node0", KeepNotes(lock, ((cluster.channel_id, "only.one.says.so:1"),)))
    cluster.recover(HOST, cluster.backup())
    cluster.restart("node1")
    cluster.calls.clear()
    cluster.wait(lambda: cluster.connection and cluster.peer.is_live)
    assert set(cluster.calls) == {(HOST, "moved.example:1")}
    assert cluster.upload(0).refused is None
    assert cluster.pay_invoice(cluster.peer_invoice(1_000_000)[0]).preimage
    assert cluster.shown().phase is ChannelPhase.OPEN


def test_nobody_gets_an_opening_without_t_owners():
    cluster = noted(Hosts(books=0))

    def refusals(sender):
        return {cluster.order_of(sender, name, AskIdentity()).tag for name in cluster.node_names}

    assert code_of(lambda: cluster.approve(OTHER, "node0")) == "command-not-applicable"
    cluster.ask_owners(OTHER)
    assert code_of(lambda: cluster.approve(OTHER[:-1], "node0")) == "unknown-coordinator"
    assert code_of(lambda: call(cluster, "node0", ApproveHost("", OTHER))) == "challenge-expired"
    cluster.approve(OTHER, "node0")
    cluster.run(ms=5_000)
    assert cluster.about_host(to=OTHER).approved == (0,) and len(cluster.told("node1", HOST_ASKED)) == 1

    [real], group = cluster.member("node0").hosts.account()[0].approvals, cluster.group

    def signed(name, change=real.change, of=group):
        identity = cluster.seats[name].identity
        return hosts.approve(of, change, identity.public, identity.sign)

    for second in (
        real,
        signed("client"),
        signed(OTHER),
        replace(real, member=group.members[1]),
        signed("node1", replace(real.change, at_ms=1)),
        signed("node1", of=replace(group, wallet_id=fresh())),
    ):
        for name in cluster.node_names:
            assert (
                cluster.order_of(OTHER, name, ShowHost(Appointment((real, second)))).kept.appointment is None
            )
    assert (refusals(OTHER), refusals(HOST)) == ({NOT_THE_HOST}, {NOT_APPOINTED})

    cluster.order_of(OTHER, "node2", ShowHost(Appointment((real, signed("node1")))))
    assert isinstance(cluster.order_of(OTHER, "node2", AskIdentity()), Opening)
    assert cluster.order_of(HOST, "node2", AskIdentity()).tag == NOT_THE_HOST
    call(cluster, "node2", SuspendMember(real.change.host), as_owner=True)
    assert cluster.order_of(OTHER, "node2", AskIdentity()) is None


def test_a_member_shows_its_owner_only_a_clients_fresh_request_and_keeps_the_first_lock():
    cluster = noted(Hosts())
    change = cluster.change_to(OTHER)
    for sender, request in (
        (HOST, cluster.naming(change)),
        (OTHER, cluster.naming(change, sender="node1")),
        (OTHER, cluster.naming(cluster.change_to(OTHER, 3_600_000))),
        (OTHER, cluster.naming(cluster.change_to(OTHER, -2 * hosts.REQUEST_LIFE_MS))),
    ):
        assert isinstance(cluster.order_of(sender, "node0", ShowHost(request=request)), Refused)
    assert cluster.about_host(NameHost(change), HOST).refused.tag == Trouble.BAD_REQUEST
    call(cluster, "node0", SuspendMember(cluster.seats["client"].identity.public), as_owner=True)
    assert isinstance(cluster.order_of(OTHER, "node0", ShowHost(request=cluster.naming(change))), Refused)
    assert not cluster.told("node0", HOST_ASKED)

    exit_lock = cluster.book_file(0)[1].proven(Purpose.EXIT, 0).lock.data
    assert isinstance(cluster.order_of(HOST, "node1", KeepNotes(exit_lock)), Refused)
    other = OWN_KEYS[OTHER].lock(cluster.group.key, fresh())
    assert cluster.order_of(HOST, "node1", KeepNotes(other)).kept.identity[:33] == NODE_ID
    assert cluster.order_of(OTHER, "node1", KeepNotes(other)).tag == NOT_THE_HOST


def test_the_later_of_two_changes_wins_also_in_a_freeze_and_a_replay_changes_nothing():
    cluster = noted(Hosts(books=0))
    for name in cluster.node_names:
        call(cluster, name, FreezeWallet("channels", 0))
    cluster.hand_to(OTHER)
    first, backup = keeps(cluster, "node0").appointment, cluster.backup()
    cluster.hand_to(HOST)
    cluster.wait(lambda: cluster.running_host(OTHER).node_key is None)
    cluster.recover("node2", backup)
    cluster.wait(lambda: keeps(cluster, "node2").appointment and keeps(cluster, "node2").identity)
    for name in cluster.node_names:
        assert cluster.order_of(OTHER, name, ShowHost(first)).kept.appointment.change > first.change
        assert cluster.order_of(OTHER, name, AskIdentity()).tag == NOT_THE_HOST


def test_a_lock_that_does_not_open_from_the_old_host_and_one_member_stops_no_new_host():
    cluster = noted(Hosts(books=0))
    label = identity_label(cluster.group.key, NODE_ID)
    false = make_lock(NODE_KEY.secret, Point.GENERATOR, label, fresh())
    hostile = cluster.member("node0").hosts
    hostile.kept, hostile._account = replace(hostile.kept, identity=false), None
    cluster.stop(HOST)
    cluster.stop("node2")
    cluster.restart(OTHER)
    cluster.run(lambda: 0 in cluster.hosted(OTHER).succession.accounts, ms=10_000)
    cluster.hand_to(OTHER)
    assert cluster.running_host(OTHER).node_key.node_id == NODE_ID


def test_a_coordinator_with_another_node_id_refuses_a_second_wallet():
    cluster = noted(Hosts(books=0))
    charter = cluster.charter

    def hosted_by_the_other(index=0, name="vault"):
        made, keys = (
            charter(index, name),
            (cluster.seats[each].identity.public[:8].hex() for each in OWN_KEYS),
        )
        return replace(made, spec=made.spec.replace(*keys))

    cluster.charter = hosted_by_the_other
    cluster.make_channel_wallet(1, "second")
    cluster.wait(lambda: cluster.running_host(OTHER).node_key)
    assert cluster.about_host(NameHost(cluster.change_to(OTHER)), OTHER).refused.tag == Trouble.NODE_ID
    assert not cluster.told("node0", HOST_ASKED)


def test_a_host_cannot_fill_a_members_disk_with_addresses():
    cluster = noted(Hosts().accept())
    lock = keeps(cluster, "node0").identity
    orders = (KeepNotes(lock, ((cluster.channel_id, f"a:{port}"),)) for port in range(MAX_CHANGES_AN_HOUR))
    assert isinstance([cluster.order_of(HOST, "node0", order) for order in orders][-1], Refused)


def test_a_host_that_is_named_again_gives_up_its_unsent_entry_for_the_one_that_a_member_holds():
    cluster = noted(Hosts().accept())
    records = cluster.hosted().parts.records
    held = Entry(records.state.height + 1, records.certificate)
    unsent = Proposed(replace(held, steps=(Preimage(bytes(32)),)))
    cluster.hand_to(OTHER)
    cluster.wait(
        lambda: cluster.running_host(HOST).node_key is None and cluster.hosted().parts.log.is_working
    )
    cluster.stop(HOST)
    cluster.seats[HOST].disk.append(
        note(ChannelHostRecord(0, encode(Stored(unsent))), cluster.wallet.wallet_id)
    )
    assert not isinstance(cluster.order_of(OTHER, "node2", Propose(held)), Refused)
    cluster.stop(OTHER)
    cluster.restart(HOST)
    cluster.hand_to(HOST)
    cluster.wait(lambda: cluster.hosted().parts.log.is_working)
    assert cluster.hosted().parts.records.certificate.entry_hash == entry_hash(cluster.group, held)


def test_the_oracles_of_the_new_hosts_device_count_in_place_of_the_old_ones():
    cluster = noted(Hosts(books=0))
    member = cluster.member("node2")

    def is_warned(host):
        rule = profile_of_text(DEEP.format(chain=chain_section(("node0", host, "a"), 2, "filters"))).oracles
        ports = SimpleNamespace(offer=SimpleNamespace(has_backend=True), open_headers=None)
        chain = SharedChain(member.membership, member.claiming, SimpleNamespace(oracle_rule=rule), ports)
        chain.follower = print
        return any("hide blocks" in str(line) for line in chain.concerns())

    assert (is_warned(HOST), is_warned(OTHER)) == (True, False)
    cluster.hand_to(OTHER)
    assert (is_warned(HOST), is_warned(OTHER)) == (False, True)
