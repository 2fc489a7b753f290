# tier: all
"""Each withdrawal is paid exactly once, although callers repeat their requests and real processes are killed.

`ASSENT_WITHDRAWALS` sets the number of withdrawals; from 1,000 on, each process is killed twice.
`ASSENT_WITHDRAWAL_SEED` selects other repeats. With `-s`, the test prints what was in flight at each kill.
"""

from __future__ import annotations

import base64
import os
import time
from collections import defaultdict
from collections.abc import Iterator

import pytest
from standardwebhooks import Webhook
from worlds.http_api import ApiClient, new_token
from worlds.ports import free_port
from worlds.receiver import Receiver, receiving
from worlds.served import PASSPHRASE, ServedCluster, ServedWallet
from worlds.withdrawals import Chain, Exchange, check_chain, check_export, generous_cluster, sats_of

from assent._client.settings.service_config import service_file
from assent.demo.local_cluster import COORDINATOR
from cluster.process.party import unseal_seed

COUNT = int(os.environ.get("ASSENT_WITHDRAWALS", "80"))
SEED = int(os.environ.get("ASSENT_WITHDRAWAL_SEED", "1"))
KEYS = [f"w{number}" for number in range(COUNT)]
VICTIMS = ("service", COORDINATOR, "home") * (2 if COUNT >= 1_000 else 1)
COINS = max(10, COUNT // 20)
"""So few that many withdrawals must spend unconfirmed change."""

SECRET = "whsec_" + base64.b64encode(bytes(range(32))).decode()
_BLOCK_EVERY_S = 4


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServedCluster]:
    with generous_cluster(tmp_path_factory.mktemp("withdrawals")) as made:
        made.create()
        made.accept_roster()
        made.start(COORDINATOR, *made.nodes)
        try:
            yield made
        finally:
            made.stop_service()


def start_service(wallet: ServedWallet, receiver: Receiver) -> ApiClient:
    """Start the API with the default limits."""
    cluster, port = wallet.cluster, free_port()
    webhook = f"{{url: '{receiver.url}/', secret: '{SECRET}'}}"
    service_file(cluster.client).touch(0o600)
    service_file(cluster.client).write_text(f"http: {port}\nbatch_every: 2s\nwebhooks: [{webhook}]\n")
    keys = unseal_seed(cluster.client, PASSPHRASE.encode()).keys("regtest")
    token = new_token(cluster.client, keys, "read", "pay")
    cluster.start_service()
    return ApiClient(port, token, wallet.name)


def kill_and_restart(cluster: ServedCluster, exchange: Exchange, victim: str) -> None:
    reached = exchange.reached
    unsigned = reached["awaiting_approval"] - reached["signed"] - reached["broadcast"] - reached["confirmed"]
    print(f"killing {victim}: {len(exchange.replies)} keys accepted, {len(unsigned)} waiting for a signature")
    if victim == "service":
        cluster.kill_service()
    else:
        cluster.stop(victim, kill=True)
        cluster.start(victim)


def withdraw_all(cluster: ServedCluster, exchange: Exchange) -> None:
    """Release the keys in stages, and kill one process in each stage but the first.

    The service dies while callers wait for replies and the stage before is being signed. The others die once the
    stage's own requests are out.
    """
    size = -(-COUNT // (len(VICTIMS) + 1))
    stages = [KEYS[first : first + size] for first in range(0, COUNT, size)]

    def wait_until_drafted(keys: list[str], share: float) -> None:
        exchange.wait(
            "the drafts", lambda: len(exchange.reached["awaiting_approval"] & {*keys}) >= share * len(keys)
        )

    exchange.withdraw(stages[0])
    for victim, before, keys in zip(VICTIMS, stages[:-1], stages[1:], strict=True):
        wait_until_drafted(before, 0.3)
        exchange.withdraw(keys)
        if victim == "service":
            exchange.wait(
                "the replies", lambda keys=keys: len(exchange.replies.keys() & keys) >= len(keys) // 4
            )
        else:
            wait_until_drafted(keys, 0.1)
        kill_and_restart(cluster, exchange, victim)
    exchange.wait("the confirmations", lambda: len(exchange.reached["confirmed"]) == COUNT)


def check_events(chain: Chain, exchange: Exchange, client: ApiClient) -> None:
    logged, page = [], client.get("events", limit=1_000)
    while page["events"]:
        logged += page["events"]
        page = client.get("events", limit=1_000, after=page["cursor"])
    assert exchange.events == logged
    stories = defaultdict(list)
    for event in logged:
        if event["payment"] and event["type"] != "payment.approval":
            stories[event["payment"]["key"]].append(event)
    assert stories.keys() == {*KEYS}
    for key, story in stories.items():
        *earlier, confirmed, final = story
        types = [event["type"].removeprefix("payment.") for event in story]
        assert types[0] == "queued" and types[-2:] == ["confirmed", "final"], (key, types)
        assert {e["payment"]["status"] for e in earlier} <= {
            "queued",
            "awaiting_approval",
            "signed",
            "broadcast",
        }
        told = {(e["payment"]["id"], e["payment"]["txid"], e["payment"]["sats"]) for e in (confirmed, final)}
        assert told == {(exchange.replies[key][0][1], chain.txid_of(key), sats_of(key))}


def check_webhooks(exchange: Exchange, receiver: Receiver) -> None:
    events = {event["cursor"]: event for event in exchange.events}
    exchange.wait(
        "the last webhook", lambda: len({p.headers["webhook-id"] for p in receiver.requests}) >= len(events)
    )
    for posted in receiver.requests:
        assert (
            Webhook(SECRET).verify(posted.body, posted.headers)["data"]
            == events[posted.headers["webhook-id"]]
        )


@pytest.mark.patient
def test_each_key_is_paid_exactly_once(wallet: ServedWallet) -> None:
    cluster, node = wallet.cluster, wallet.node
    with receiving() as receiver, Exchange(client := start_service(wallet, receiver), SEED) as exchange:
        receiver.answer = lambda _: exchange.notify() or 200
        deposit = node.give(str(wallet.run("receive").need()["address"]), 500_000, COINS)
        node.mine(1)
        exchange.wait("the deposit", lambda: exchange.events)
        started_s = time.monotonic()
        exchange.repeat(lambda: node.mine(1), _BLOCK_EVERY_S)
        withdraw_all(cluster, exchange)
        print(f"{COUNT:,} confirmed after {time.monotonic() - started_s:.0f} s")
        exchange.withdraw(KEYS[:: COUNT // 20])
        exchange.wait_for_callers()
        node.mine(5)
        exchange.wait("the final results", lambda: len(exchange.reached["final"]) == COUNT)
        chain = Chain.read(node, deposit)
        check_chain(chain, exchange, KEYS)
        assert not wallet.pool()
        check_events(chain, exchange, client)
        check_webhooks(exchange, receiver)
        check_export(chain, client, KEYS)
    assert exchange.setbacks and "(bug)" not in cluster.service_log()
    print(
        f"{len(chain.fees_sats):,} transactions, {sum(map(len, exchange.replies.values())):,} replies, "
        f"{len(exchange.events):,} events, {len(receiver.requests):,} deliveries; repeated after {exchange.setbacks}"
    )
