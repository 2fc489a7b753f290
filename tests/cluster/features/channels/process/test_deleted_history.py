# tier: all
"""Members and the host delete their history with a clock that is years ahead, and keep all that is still needed."""

import pytest
from msgspec.structs import replace
from worlds.audited_worlds import audit_of, blamed
from worlds.channel_changes import Changing
from worlds.channel_members import HOST, World
from worlds.deleted_history import DAY_MS, KEEP_MS, delete_history
from worlds.paying_host import Payers

from cluster.features.channels.host import history as host_history
from cluster.features.channels.protocol.clients.payments import (
    AddInvoices,
    AskInvoices,
    CancelInvoices,
    ConfirmBooked,
    PayInvoices,
)
from cluster.features.channels.protocol.members import orders, signing_orders
from cluster.features.channels.signer import history
from cluster.features.channels.signer.membership import Membership
from cluster.protocol.records.channel.channels import BookingRecord, ChannelEntryRecord, ChannelOpenedRecord
from cluster.protocol.records.table import read
from lightning.log import deltas
from lightning.log.steps import Rename

RULE = pytest.mark.parametrize("has_rule", [True, False], ids=["with-rule", "without"])


@pytest.fixture(autouse=True)
def short_runs(monkeypatch):
    monkeypatch.setattr(deltas, "WHOLE_EVERY", 4)


def kinds(records):
    return {record.kind for record in records}


def delete_everywhere(cluster):
    deleted = [record for name in (HOST, *cluster.node_names) for record in delete_history(cluster, name)]
    for name in (HOST, *cluster.node_names):
        cluster.restart(name)
    cluster.wait(
        lambda: cluster.peer.is_live and len(cluster.hosted().parts.members.awake()) == cluster.group.n
    )
    return deleted


def also_delete(monkeypatch, kind):
    may_delete = history.MemberHistory.may_delete
    monkeypatch.setattr(
        history.MemberHistory,
        "may_delete",
        lambda self, entry, *more, **facts: (
            isinstance(entry, kind) or may_delete(self, entry, *more, **facts)
        ),
    )


def never_need(monkeypatch, kind):
    needs = Membership.needs
    monkeypatch.setattr(Membership, "needs", lambda self, it: not isinstance(it, kind) and needs(self, it))
    also_delete(monkeypatch, kind)


def test_the_wallet_goes_on_and_the_audit_names_where_it_begins():
    cluster = Payers()
    cluster.be_paid(cluster.invoice(5_000_000))
    cluster.pay_invoice(cluster.peer_invoice(4_000_000)[0])
    assert not delete_history(cluster, "node0", KEEP_MS - DAY_MS) + delete_history(cluster, "node0", copied=0)
    assert kinds(delete_history(cluster, "node0")) == {"channel-entry", "channel-state", "channel-opened"}
    assert kinds(delete_history(cluster, HOST)) == {"channel-host", "channel-item", "host-payment"}
    height = cluster.member("node0").membership.state.height
    delete_everywhere(cluster)
    assert cluster.pay_invoice(cluster.peer_invoice(4_000_000)[0]).preimage

    report = audit_of(cluster)
    assert not report.findings and {report.results[i].outcome for i in (3, 5, 6)} == {"not proven"}
    [gap] = [gap for gap in report.results[6].gaps if "node0" in gap]
    assert height - 8 < int(gap.split()[-1]) <= height
    assert sum("from height" in gap for gap in report.results[6].gaps) == 4
    emptied = [replace(record, side=b"") for record in cluster.seats["node0"].disk]
    assert {party for party, _ in blamed(audit_of(cluster, node0=emptied), "N5")} == {"node0"}


@RULE
def test_commitment_1_with_an_htlc_is_punished_after_a_deletion_and_a_change_of_members(
    monkeypatch, has_rule
):
    if not has_rule:
        monkeypatch.setattr(history, "has_left", lambda *_: True)
    cluster = Changing(3, 4).accept()
    cluster.peer.network.is_holding = True
    order = cluster.order(cluster.peer_invoice(9_000_000)[0])
    cluster.ask_news(PayInvoices((order[1],)))
    cluster.wait(lambda: cluster.peer.network.held)
    revoked = cluster.peer.commitment_tx()
    assert cluster.channel.theirs[-1].number == 1
    cluster.peer.release()
    cluster.settle_orders(order)
    for _ in range(3):
        cluster.be_paid(cluster.invoice(1_000))
    assert ("channel-htlcs" not in kinds(delete_everywhere(cluster))) == has_rule
    cluster.replace("node3")
    for name in ("node3", "node0"):
        cluster.stop(name)
    cluster.blocks.offer(revoked)
    cluster.mine()
    claims = cluster.member("new").claiming.report(cluster.now).claims
    assert ("htlc-justice" in {claim.kind for claim in claims}) == has_rule
    cluster.wait(lambda: len(cluster.blocks.mempool) == 2 + has_rule)


def test_htlc_outputs_go_once_their_channel_has_left_the_log():
    cluster = Payers()
    cluster.be_paid(cluster.invoice(5_000_000))
    cluster.close()
    cluster.finish()
    cluster.mine(200)
    cluster.wait(lambda: not cluster.member("node0").membership.state.channels)
    assert "channel-htlcs" in kinds(delete_history(cluster, "node0"))


@RULE
def test_a_lock_gets_no_second_nonce(monkeypatch, has_rule):
    world = World().open()
    member, signers = world.members[0], world.named()
    entry = world.entry(Rename(world.channel.id, signers))
    ask = signing_orders.AskExitNonce(world.channel.id, world.channel.next_signers.exit_lock.number + 1)
    member.acknowledge(entry)
    if not has_rule:
        never_need(monkeypatch, ChannelEntryRecord)
    assert delete_history(world.nodes, member.name)
    member.restart()
    world.commit(*entry.steps)
    assert member.refusal(ask) == (orders.NONCES_GONE if has_rule else None)


@RULE
def test_a_clock_set_forward_loses_no_promise(monkeypatch, has_rule):
    world = World().open()
    member = world.members[0]
    assert member.open_exit(world.channel)
    for _ in range(9):
        world.commit()
    if not has_rule:
        never_need(monkeypatch, ChannelOpenedRecord)
    promises = member.member.membership.promises
    assert delete_history(world.nodes, member.name)
    member.restart()
    assert (member.member.membership.promises == promises) == has_rule
    assert (world.channel.id in member.acknowledge(world.entry()).listed) == has_rule


@RULE
def test_a_hash_is_not_paid_twice(monkeypatch, has_rule):
    if not has_rule:
        monkeypatch.setattr(BookingRecord, "remains", lambda self: None)
        also_delete(monkeypatch, BookingRecord)
    cluster = Payers()
    invoice, _ = cluster.peer_invoice(4_000_000)
    first = cluster.order(invoice)
    cluster.settle_orders(first)
    cluster.ask_news(ConfirmBooked((first[0],)))
    cluster.run(ms=40_000)
    delete_everywhere(cluster)
    assert not has_proof(cluster, first)
    cluster.network.received.clear()  # the payee would take the money again
    assert not cluster.send_orders(first).payments[0].lapsed
    assert cluster.pay_invoice(invoice).sent_msat == (0 if has_rule else 4_000_000)


def has_proof(cluster, order):
    return cluster.coordinator.desk.records.ending(cluster.wallet.wallet_id, order[0]) is not None


def test_the_host_keeps_a_proof_until_its_client_and_every_member_have_it():
    cluster = Payers(3, 4)
    booked, unbooked = cluster.ordered(), cluster.ordered()
    cluster.ask_news(ConfirmBooked((unbooked[0],)))  # before it has ended
    cluster.settle_orders(booked)
    cluster.settle_orders(unbooked)
    cluster.hosted().money.bookings.confirm([unbooked[0]], (), cluster.seats["node0"].identity.public)
    cluster.ask_news(ConfirmBooked((booked[0],)))
    cluster.stop("node3")
    cluster.run(ms=40_000)
    delete_history(cluster, HOST)
    assert has_proof(cluster, booked)
    cluster.restart("node3")
    cluster.run(ms=10_000)
    members = cluster.hosted().parts.members
    report = members.reports()[3]
    [proof] = [r for r in map(read, cluster.seats[HOST].disk) if getattr(r, "request_ids", ()) == booked[:1]]
    for behind in ({"height": 1}, {"unsettled": booked[:1]}, {"unsettled": (bytes(32),) * orders.MAX_ORDERS}):
        members.take_report(3, replace(report, **behind))
        assert not host_history.is_known_to_all(cluster.hosted(), proof)
    members.take_report(3, report)
    delete_history(cluster, HOST)
    assert not has_proof(cluster, booked) and has_proof(cluster, unbooked)


def invoices_by_record(cluster):
    entries = map(read, cluster.seats[HOST].disk)
    return [len(entry.keys) for entry in entries if getattr(entry, "shelf", "") == "invoices"]


def test_invoices_that_are_made_or_paid_together_share_records():
    cluster = Payers()
    asked = [cluster.new_invoice(100_000) for _ in range(5)]
    *made, repeated = cluster.ask_news(AddInvoices((*asked, asked[0]))).invoices
    assert repeated == made[0] and invoices_by_record(cluster) == [4, 1]
    for invoice in made:
        cluster.peer.pay(invoice.invoice, cluster.blocks.tip + 147)
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert sorted(invoices_by_record(cluster)) == [1, 1, 4, 4]
    hashes = tuple(invoice.payment_hash for invoice in made)
    paid = cluster.ask_news(AskInvoices(hashes)).invoices
    assert [each.invoice for each in paid if each.preimage] == [each.invoice for each in made]
    cluster.pay_invoice(cluster.peer_invoice(100_000)[0])  # the last HTLCs leave the log with a later entry
    cluster.ask_news(ConfirmBooked((), hashes[:2]))
    delete_everywhere(cluster)
    assert cluster.ask_news(AskInvoices(hashes[2:])).invoices == paid[2:]
    cluster.ask_news(ConfirmBooked((), hashes))
    delete_history(cluster, HOST)
    assert invoices_by_record(cluster) == []


def test_an_invoice_stays_paid_or_cancelled_while_another_keeps_its_first_record():
    cluster = Payers()
    asked = tuple(cluster.new_invoice(100_000, life_s=s) for s in (3_600, 3_600, 40 * 86_400))
    made = paid, cancelled, _ = cluster.ask_news(AddInvoices(asked)).invoices
    cluster.be_paid(paid)
    cluster.ask_news(CancelInvoices((cancelled.payment_hash,)))
    cluster.pay_invoice(cluster.peer_invoice(100_000)[0])  # the last HTLCs leave the log with a later entry
    cluster.ask_news(ConfirmBooked((), (paid.payment_hash,)))
    for _ in range(2):
        delete_history(cluster, HOST, KEEP_MS + DAY_MS)
    news = cluster.ask_news(AskInvoices(tuple(each.payment_hash for each in made))).invoices
    assert news[0].preimage and news[1].is_cancelled and news[2] == made[2]
    delete_history(cluster, HOST)
    assert invoices_by_record(cluster) == []


def test_the_host_keeps_an_invoice_until_it_has_expired_without_htlcs_and_is_booked():
    cluster = Payers()
    gone = _, booked, cancelled = [cluster.invoice(5_000_000) for _ in range(3)]
    kept = paid, held, _ = [cluster.invoice(5_000_000, life_s=s) for s in (3_600, 3_600, 40 * 86_400)]
    for invoice in (booked, paid):
        cluster.be_paid(invoice)
    cluster.ask_news(CancelInvoices((cancelled.payment_hash,)))
    cluster.ask_news(ConfirmBooked((), (booked.payment_hash, held.payment_hash)))
    cluster.peer.pay(held.invoice, cluster.blocks.tip + 147, 4_000_000)
    cluster.run(ms=2_000)
    for _ in range(2):
        delete_history(cluster, HOST, KEEP_MS + DAY_MS)
    news = cluster.ask_news(AskInvoices(tuple(each.payment_hash for each in (*gone, *kept)))).invoices
    assert [bool(each.invoice) for each in news] == [False] * 3 + [True] * 3 and news[3].preimage
    assert not any(getattr(read(record), "shelf", "") == "booked" for record in cluster.seats[HOST].disk)
    assert isinstance(cluster.be_paid(held, 1_000_000)[0], bytes)
