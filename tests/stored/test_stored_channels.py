"""Today's program opens the channel wallets that releases stored, and goes on with their channels."""

from hashlib import sha256

import pytest
from stored.archives import RELEASE
from stored.channels.record import LISTENERS, PUSH_MSAT, RECEIVED_MSAT, RETURNED, SENT_MSAT, record
from stored.stored_channels import Reopened
from worlds import nested
from worlds.audited_worlds import audit_of
from worlds.channel_members import HOST, OTHER

from cluster.features.channels.protocol.clients.movements import AskMovements, MovementCursor
from cluster.features.channels.protocol.clients.payments import AskInvoices, PayInvoices, Progress
from cluster.features.channels.signer.part import channels_of
from cluster.signer.node.owner_commands import Answer
from lightning.invoices import read_payable
from lightning.log.certificates import state_hash
from lightning.log.state import RULES
from lightning.values import encode
from lightning.views import Ending
from policy.budget.bookings import EVER_MS, WALLET

RELEASES = range(10, RELEASE + 1)


@pytest.mark.parametrize("release", RELEASES)
def test_every_machine_has_the_stored_state_and_two_members_exit_without_the_host(release):
    cluster = Reopened(release, has_host=False)
    cluster.stop("node1")  # so that no entry is certified
    cluster.restart(HOST)
    members = (cluster.member(name).membership.state for name in ("node0", "node2"))
    for state in (cluster.hosted().parts.records.state, *members):
        assert encode(state) == cluster.sample.state
        assert state_hash(cluster.group, state) == cluster.sample.state_hash

    before_sats = cluster.balance_sats()
    cluster.stop(HOST)
    cluster.restart(OTHER)
    assert cluster.close(force=True, to=OTHER).refused is None
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    view = cluster.wait_for(lambda shown: shown.view.sweep_height, OTHER).view
    assert view.ending is Ending.OURS
    cluster.mine(view.sweep_height - cluster.blocks.tip)
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    assert cluster.balance_sats() > before_sats + PUSH_MSAT // 1_000 - 15_000


def test_a_channel_of_release_10_pays_and_is_paid():
    cluster = Reopened(10).meet_peer()
    cluster.exchange()

    invoice, preimage = cluster.peer_invoice(SENT_MSAT[0])
    payment_id, request = order = cluster.order(invoice)
    cluster.ask_news(PayInvoices((request,)))
    # The wallet keeps its policy, which asks about every payment.
    cluster.wait(lambda: cluster.payments[payment_id].progress is Progress.UNDECIDED)
    for name in cluster.node_names:
        cluster.answer(name, Answer(payment_id, True))
    assert cluster.settle_orders(order)[0].preimage == preimage

    ours = cluster.invoice(RECEIVED_MSAT[0])
    assert sha256(*cluster.be_paid(ours)).digest() == ours.payment_hash
    assert cluster.peer.balances.theirs_msat == PUSH_MSAT - SENT_MSAT[0] + RECEIVED_MSAT[0]


@pytest.mark.parametrize("release", RELEASES[1:])
def test_the_host_lists_the_receipts_and_payments_that_a_release_stored(release):
    page = Reopened(release).ask_news(AskMovements(MovementCursor())).movements
    listed = {(it.total_msat, it.request_id is not None) for it in page.movements}
    assert listed >= {(SENT_MSAT[0], True), (RECEIVED_MSAT[0], False)}
    assert all(it.at_ms for it in page.movements)


@pytest.mark.parametrize("release", RELEASES[1:])
def test_ended_payments_keep_their_receipts_and_open_ones_end(release):
    cluster = Reopened(release)
    sample, (ended, held) = cluster.sample, cluster.orders
    hashes = tuple(read_payable(text, "regtest").payment_hash for text in sample.invoices)
    [end] = cluster.settle_orders(ended)
    assert (end.preimage, end.sent_msat) == (sample.sent[0].preimage, SENT_MSAT[0])
    paid, half_paid = cluster.ask_news(AskInvoices(hashes)).invoices
    assert (sha256(paid.preimage).digest(), paid.received_msat) == (hashes[0], RECEIVED_MSAT[0])
    assert half_paid.preimage is None

    cluster.meet_peer().peer.release()
    assert cluster.settle_orders(held)[0].preimage == sample.sent[1].preimage
    cluster.peer.pay(sample.invoices[1], cluster.blocks.tip + 147, RECEIVED_MSAT[1] // 2)
    cluster.wait(lambda: cluster.peer.is_quiet)
    assert cluster.peer.balances.theirs_msat == PUSH_MSAT - sum(SENT_MSAT) + sum(RECEIVED_MSAT)
    books = (cluster.node(name).judge.book_of(cluster.wallet.wallet_id) for name in cluster.node_names)
    assert {book.usage(EVER_MS, WALLET).count for book in books} == {2}


@pytest.mark.parametrize("release", RELEASES)
def test_a_stored_wallet_upgrades_pays_and_exits(release):
    cluster = Reopened(release)
    cluster.meet_peer().peer.release()
    invoice, preimage = cluster.peer_invoice(SENT_MSAT[0])
    payment_id, request = order = cluster.order(invoice)
    cluster.ask_news(PayInvoices((request,)))
    cluster.wait(lambda: cluster.payments[payment_id].progress is not Progress.JUDGING)
    for name in cluster.node_names:  # release 10's policy asks, and so does a restored member
        if (
            ticket := cluster.node(name).signing.tickets.whole.get(payment_id)
        ) and ticket.judgement.asks_owner:
            cluster.answer(name, Answer(payment_id, True))
    assert cluster.settle_orders(order)[0].preimage == preimage
    before_sats = cluster.balance_sats()
    assert cluster.close(force=True).refused is None
    assert cluster.finish().view.ending is Ending.OURS
    assert cluster.balance_sats() > before_sats + (PUSH_MSAT - 2 * sum(SENT_MSAT)) // 1_000 - 15_000


@pytest.mark.parametrize("release", RELEASES[2:])
def test_members_keep_their_addresses_and_notes_and_a_restored_one_stays_back(release):
    cluster = Reopened(release)
    keys = {name: cluster.seats[name].identity.public for name in cluster.node_names}
    assert [each.identity for each in cluster.status().state.returns] == [keys[RETURNED]]
    cluster.stop(HOST)
    for name in cluster.node_names:
        cluster.restart(name)
        endpoints = channels_of(cluster.node(name)).addresses.endpoints()
        assert {key: endpoint for key, endpoint in endpoints.items() if endpoint} == {
            keys[other]: f"tcp://{other}.example:7715" for other in LISTENERS if other != name
        }
        kept = cluster.member(name).hosts.kept
        assert [note.channel for note in kept.notes] == [cluster.channel_id]
        assert kept.identity.startswith(cluster.node_id)
        assert not cluster.member(name).membership.continuity.is_lost


@pytest.mark.parametrize("release", RELEASES)
def test_the_audit_accepts_the_stored_entries_and_the_upgrade(release):
    cluster = Reopened(release)
    assert cluster.status().state.rules == RULES
    assert not audit_of(cluster).findings


def test_the_script_can_record_this_version(monkeypatch):
    monkeypatch.setattr(nested, "_drawn", nested._drawn)  # the script replaces it
    sample = record(RELEASE)
    assert (len(sample.sent), len(sample.invoices)) == (len(SENT_MSAT), len(RECEIVED_MSAT))
