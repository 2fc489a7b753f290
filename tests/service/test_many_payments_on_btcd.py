# tier: all
"""Real processes on btcd: a client makes more payments than it has change addresses, while the spare is off."""

import pytest
from worlds.http_api import start_api
from worlds.served import FRIEND
from worlds.waiting import eventually
from worlds.withdrawals import generous_cluster

from assent.demo.local_cluster import COORDINATOR
from taproot import CHANGE, OWN_INDEXES

PAYMENTS, AT_ONCE = 1_100, 20


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with generous_cluster(tmp_path_factory.mktemp("many")) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        try:
            yield made
        finally:
            made.stop_service()


def test_the_spare_signs_after_more_payments_than_change_addresses(cluster, wallet):
    cluster.stop("offline")
    wallet.fund(*[1_000_000] * AT_ONCE)
    wallet.run("balance").need()
    api = start_api(cluster, wallet.name)
    for first in range(0, PAYMENTS, AT_ONCE):
        for number in range(first, first + AT_ONCE):
            assert api.pay(f"bill-{number}", 1_000 + number).status == 201
        eventually(lambda: len(wallet.pool()) == AT_ONCE)
        wallet.node.mine(1)
    cluster.stop_service()
    cluster.start("offline")
    eventually(lambda: "rollback-unproven" not in str(cluster.run("offline", "status").facts))
    cluster.stop("phone")
    assert wallet.pay(FRIEND, 50_000).need()["outcome"] == "paid"
    assert wallet.paid_sats(FRIEND) == [50_000]
    with wallet.opened() as (_, synced):
        assert synced.book.history_length() == AT_ONCE + PAYMENTS + 1
        assert synced.book.next_index(CHANGE) == OWN_INDEXES
