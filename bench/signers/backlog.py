"""Restarts a cluster while hundreds of requests wait for approval, and counts the messages.

A 2-of-3 has 360 such requests, and each node runs for a twentieth of the time. In one run on two busy Xeon cores, the
coordinator sent 1.15 proposals for each one needed, and had all verdicts after 75 s. A client that follows 500
requests sends it 4.0 queries a second.
"""

import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import contextmanager
from pathlib import Path

from assent.demo.local_cluster import CLIENT, COORDINATOR, LocalCluster
from bench.living import NODES, PROFILE, Asker
from bench.table import Table
from cluster.devices.client_wallets import ClientWallets
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import ClientConnection
from cluster.process.party import opened, unseal_seed
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.transcripts import read_transcript

WAITING, RESTARTED = 500, 360
FOLLOW_S, RESTART_S = 20, 75
RUNS_S, STOPPED_S = 0.01, 0.19


@contextmanager
def asking(cluster):
    with opened(DataDir(cluster.datadir(CLIENT), "regtest"), "client") as party:
        keys = party.keys(unseal_seed(party.datadir, f"the passphrase of {CLIENT}".encode()))
        book = ClientWallets.of(party.records)
        with ClientConnection(party, keys, book) as connection:
            yield Asker(connection, book.wallets["bench"].wallet, cluster)


def fill(asker, count):
    """Return requests on which every node asks its owner. The client does not follow them."""
    views, followed = {}, asker.line.client.signing

    def is_judged():
        return all(sum(bool(node.verdict) for node in view.nodes.values()) == 3 for view in followed.values())

    for _ in range(count // 20):
        for psbt in asker.psbts(20, inputs=1):
            asker._ask(psbt)
        if not asker.line.wait(is_judged, 240):
            raise RuntimeError("new requests got no verdicts")
        views |= followed
        followed.clear()
    return views


@contextmanager
def slowed(processes):
    """Let the processes run for a twentieth of the time, as on a busy machine."""
    is_over = threading.Event()

    def throttle():
        while not is_over.is_set():
            for number, pause_s in ((signal.SIGSTOP, STOPPED_S), (signal.SIGCONT, RUNS_S)):
                for process in processes:
                    process.send_signal(number)
                time.sleep(pause_s)

    thread = threading.Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


def headers(transcript, since_s, seconds):
    frames = read_transcript(transcript.read_bytes()).frames
    return [header_of(frame.letter) for frame in frames if 0 <= frame.at_ms / 1000 - since_s < seconds]


def measure(cluster, asker):
    transcript = cluster.root / "transcript"
    views = fill(asker, RESTARTED)
    print(f"  restarting with {RESTARTED} requests", file=sys.stderr, flush=True)
    cluster.stop(COORDINATOR, *NODES)
    cluster.start(*NODES)
    with slowed([cluster.running[name] for name in NODES]):
        restarted_s = time.time()
        cluster.start(COORDINATOR, more=("--transcript", str(transcript)))
        asker.line.wait(lambda: False, RESTART_S)
    aborted = [name for name in NODES if cluster.running[name].poll() is not None]
    cluster.start(*aborted)
    views |= fill(asker, WAITING - RESTARTED)
    print(f"  following {WAITING} requests", file=sys.stderr, flush=True)
    asker.line.client.signing.update(views)
    followed_s = time.time()
    asker.line.wait(lambda: False, FOLLOW_S)
    cluster.stop(COORDINATOR)
    restart = headers(transcript, restarted_s, RESTART_S)
    kinds, needed = Counter(header.kind for header in restart), RESTARTED * len(NODES)
    answered = {(header.sender, header.request_id) for header in restart if header.kind is Kind.VERDICT}
    queries = sum(header.kind is Kind.STATUS_QUERY for header in headers(transcript, followed_s, FOLLOW_S))
    return {
        f"restart with {RESTARTED} waiting: proposals for each one needed": kinds[Kind.PROPOSE] / needed,
        "  messages with votes for each one needed": kinds[Kind.ACTIVITY] / needed,
        f"  share of the verdicts after {RESTART_S} s": len(answered) / needed,
        "  nodes that aborted": len(aborted),
        f"a client follows {WAITING}: queries a second": queries / FOLLOW_S,
    }


def tables():
    profiles = {name: PROFILE.replace("NAME", name).replace("then: approve", "then: ask") for name in NODES}
    with tempfile.TemporaryDirectory() as folder, LocalCluster(Path(folder), profiles, 19) as cluster:
        cluster.create()
        cluster.accept_roster()
        cluster.start(COORDINATOR, *NODES)
        cluster.make_wallet("bench", 2)
        with asking(cluster) as asker:
            figures = measure(cluster, asker)
    yield Table(
        name="backlog",
        title="A 2-of-3 under a backlog",
        columns=("figure", "result"),
        rows=tuple(figures.items()),
        notes=("After the restart, each node runs for a twentieth of the time.",),
    )
