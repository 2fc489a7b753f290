"""With real processes: the commands that refuse and withdraw name the nodes that have confirmed, and the others."""

from contextlib import ExitStack

import pytest
from e2e.overheard import Overheard
from e2e.test_many_commands import session
from e2e.test_one_client_at_once import POLICY, asked, written
from worlds.spends import STRANGER

from assent._client.signing.closing import record_closed, report_receipts
from assent.demo.local_cluster import CLIENT, COORDINATOR
from cluster.process.device_snapshots import NEEDED, write_snapshot
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.records.client.own import WithdrawalsSigned


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    nodes = dict.fromkeys(("home", "phone", "spare"), POLICY)
    with Overheard(tmp_path_factory.mktemp("c") / "c", nodes, kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        cluster.stop("spare")
        yield cluster


def test_a_refusal_is_confirmed_only_by_the_node_that_runs(cluster):
    waiting = cluster.begin(CLIENT, "sign", written(cluster, "rent", STRANGER), "--timeout", "90s")
    request_id = asked(cluster, "home", 1)[0]["id"]
    done = cluster.run("home", "refuse", request_id)
    assert "your refusal is confirmed by phone; no receipt yet from spare" in done.talk
    cluster.run("phone", "refuse", request_id).need()
    assert cluster.finish(waiting).code == 4


def test_a_new_key_signs_the_withdrawals_in_a_long_log_once(cluster):
    with ExitStack() as stack:
        client = session(cluster, stack)
        [wallet_id] = client.book.by_id
        record_closed(client.party, wallet_id, [b"r" * 32])
        client.party.append_records(WithdrawalsSigned(1, b"the earlier key".ljust(32)))
        write_snapshot(client.party.store, NEEDED["client"])
    for _ in range(2):
        with ExitStack() as stack:
            receipts = report_receipts(session(cluster, stack), [b"r" * 32])
        assert (receipts.confirmed, receipts.unconfirmed) == (("home", "phone"), ("spare",))
    with ExitStack() as stack:
        client = session(cluster, stack)
        assert len(stack.enter_context(client.line()).client.board.of_kind(StatementKind.WITHDRAWAL)) == 1
        assert [record.kind for record in client.party.records].count("withdrawals-signed") == 2
