"""With real processes: nine connections of one client each get their answers, and a closed request passes the audit."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import pytest
from e2e.overheard import Overheard
from e2e.test_one_client_at_once import POLICY, asked, written
from worlds.spends import STRANGER, payment
from worlds.waiting import eventually

from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.signing.closing import close_requests
from assent.demo.local_cluster import CLIENT, COORDINATOR, NETWORK
from cluster.devices import device
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import ClientConnection, now
from cluster.process.party import opened, unseal_seed


def session(cluster: Overheard, stack: ExitStack) -> ClientSession:
    datadir = DataDir(cluster.datadir(CLIENT), NETWORK)
    party = stack.enter_context(opened(datadir, "client"))
    seed = unseal_seed(datadir, cluster._passphrase_file(CLIENT).read_bytes().strip())
    return ClientSession(lambda _: None, party, party.keys(seed), wallets_of_client(party))


def wait(connection: ClientConnection, until: Callable[[], object]) -> bool:
    return connection.wait(lambda: bool(until()), 60)


def test_nine_connections_get_their_answers_and_a_close_ends_a_waiting_command(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        device, "REPEAT_MS", 10**9
    )  # no polling, so an answer arrives only if it is sent here
    with Overheard(tmp_path / "c", dict.fromkeys(("home", "phone"), POLICY), kdf_memory_mib=19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *cluster.nodes)
        cluster.make_wallet("vault", 2)
        with ExitStack() as stack:
            client = session(cluster, stack)
            (wallet,) = client.book.by_id.values()
            connections = [stack.enter_context(client.line()) for _ in range(9)]
            for connection in connections:
                assert wait(connection, lambda c=connection: c.client.cluster.greeted)
            for number, connection in enumerate(connections):
                psbt = payment(wallet, label=str(number))
                connection.send(connection.client.request(wallet, psbt, "", now(), os.urandom(32))[1])
            for connection in connections:
                (view,) = connection.client.signing.values()
                assert wait(connection, lambda v=view: v.final)
                assert connection.client.trouble == ""

        waiting = cluster.begin(CLIENT, "sign", written(cluster, "rent", STRANGER), "--timeout", "90s")
        request_id = bytes.fromhex(asked(cluster, "home", 1)[0]["id"])
        with ExitStack() as stack:
            assert close_requests(session(cluster, stack), wallet.wallet_id, [request_id])
        ended = cluster.finish(waiting)
        assert (ended.code, ended.facts["error"]["code"]) == (4, "request-withdrawn")
        eventually(lambda: not any(map(cluster.pending, cluster.nodes)))
        status = cluster.ask(COORDINATOR, {"do": "status"})
        assert (status["complaints"], status["traffic"]["flooded"]) == ([], 0)
        cluster.close()
        code, found = cluster.judged()
        assert code == 0, found
        with ExitStack() as stack:
            assert not close_requests(session(cluster, stack), wallet.wallet_id, [request_id])
