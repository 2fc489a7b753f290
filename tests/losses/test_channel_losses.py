"""The table of what a channel wallet can lose names real tests. The losses that have none elsewhere are here."""

import re
from functools import partial

import pytest
from e2e.tour import REPOSITORY
from losses.page import section
from worlds.channel_hosts import Hosts
from worlds.channel_members import made
from worlds.channel_returns import longer, roll_back
from worlds.channels import Cluster

from cluster.features.channels.protocol.clients.host_requests import RecoverChannels, SetAddress

TESTS_OF_LOSS = {
    "one member's disk or anchor file": [
        "tests/cluster/features/channels/host/recovery/test_host_returns.py"
    ],
    "a member and its seed phrase": ["test_a_lost_member_is_replaced_and_the_new_shares_close_by_force"],
    "the records of two members of three or four": [
        "test_two_lost_members_cannot_exit_but_have_the_peer_close_and_sweep"
    ],
    "every disk": [
        "tests/cluster/features/channels/host/recovery/test_all_records_lost.py",
        "tests/money/test_recovering_own_closes.py",
        "tests/lightning/test_recovery_with_lnd.py",
    ],
    "the host": ["tests/cluster/features/channels/host/recovery/test_new_host.py"],
    "every coordinator": ["tests/cluster/features/channels/signer/fellowship/test_members_alone.py"],
    "the host and one member of four": ["tests/lightning/test_bad_day_with_lnd.py"],
    "a member's backend": ["tests/lightning/attacks/test_attack_frozen_view.py"],
    "the client's wallet database": [
        "test_a_payment_over_two_hops_has_its_receipt_and_exact_fee_everywhere",
        "test_an_invoice_is_paid_only_by_its_preimage",
    ],
    "any other client": [
        "test_without_the_client_that_dealt_its_book_a_channel_is_paid_and_its_owners_close_it"
    ],
    "a client with a state store": ["tests/lightning/test_takeover_with_lnd.py"],
    "a book of secrets": [
        "test_a_client_names_a_host_and_gives_it_the_book_and_an_unpaid_invoice",
        "test_every_quorum_exits_without_nonces_book_or_peer",
    ],
    "a book's last secrets": ["tests/cluster/features/channels/host/closing/test_host_own_closes.py"],
    "the dealer": [
        "test_without_the_client_that_dealt_its_book_a_channel_is_paid_and_its_owners_close_it",
        "test_a_signer_that_knows_only_the_key_deals_a_book",
    ],
}
"""The tests of each loss, by function or file. The guide's table has a row for each that needs the owner to act."""


def test_every_row_about_channels_names_a_test_that_exists():
    rows = re.findall(r"^\| (.*?) \|", section("recover-channels", "Find your case"), re.MULTILINE)[1:]
    code = "\n".join(path.read_text() for path in (REPOSITORY / "tests").rglob("test_*.py"))
    assert len(rows) >= 10
    assert [row for row in rows if not TESTS_OF_LOSS.get(row)] == []
    named = [name for names in TESTS_OF_LOSS.values() for name in names]
    assert [name for name in named if f"def {name}(" not in code and not (REPOSITORY / name).exists()] == []


@pytest.mark.parametrize(("t", "n"), [(3, 4), pytest.param(2, 3, marks=longer)])
def test_two_lost_members_cannot_exit_but_have_the_peer_close_and_sweep(t, n):
    cluster = Hosts(t, n).accept()
    before_sats = cluster.balance_sats()
    for name in cluster.node_names[-2:]:
        roll_back(cluster, name, made(t, n)[0][name][0])
    cluster.close(force=True)
    cluster.run(ms=20_000)
    assert not cluster.blocks.mempool and not cluster.member("node2").membership.is_ready

    assert cluster.about_host(RecoverChannels()).refused is None
    assert cluster.about_host(SetAddress(cluster.channel_id, "peer.example:9735")).refused is None
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    cluster.wait(lambda: cluster.blocks.mempool)
    cluster.mine()
    assert cluster.balance_sats() > before_sats + 295_000


@longer
def test_without_the_client_that_dealt_its_book_a_channel_is_paid_and_its_owners_close_it():
    cluster = Cluster().accept()
    assert cluster.channel.proposal.book.dealer == cluster.seats["client"].identity.public
    invoice, before_sats = cluster.invoice(20_000_000), cluster.balance_sats()
    cluster.stop("client")
    cluster.seats["client"].disk.clear()
    assert isinstance(cluster.be_paid(invoice)[0], bytes)

    for name in ("node1", "node2"):
        approve = partial(cluster.member(name).exits.approve, cluster.channel_id)
        cluster.perform(name, cluster.node(name).visited(approve, cluster.now, cluster.entropy()))
    assert cluster.run(lambda: cluster.blocks.mempool)
    cluster.mine()
    cluster.mine(cluster.member("node0").claiming.view(cluster.channel_id).sweep_height - cluster.blocks.tip)
    assert cluster.run(lambda: cluster.blocks.mempool)
    cluster.mine()
    assert cluster.balance_sats() > before_sats + 315_000
