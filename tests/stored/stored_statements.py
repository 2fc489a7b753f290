"""Runs today's program on the archives in `statements/`, at the hour when they were left."""

import json
import signal
import time
from contextlib import contextmanager
from pathlib import Path

from e2e.warm import Warm
from stored.archives import unpack
from stored.port_lock import alone_at
from stored.stored_cluster import StoredCluster
from worlds.waiting import eventually

from assent.demo.local_cluster import CLIENT, COORDINATOR

ARCHIVES = Path(__file__).with_name("statements")


class StatedCluster(StoredCluster):
    """A stored cluster that is driven only by commands."""

    def sign(self, payment, *options, client=CLIENT):
        """Ask for signatures on one of the archive's PSBTs."""
        file, wallet = self.root / f"{payment}.psbt", self.facts["payments"][payment][0]
        words = ("sign", str(file), "--wallet", wallet, "--tx", "--timeout", "60s", *options)
        return self.run(client, *words, passphrase=True)

    def policy_of(self, node):
        return self.told(node, "policy", "show", "--wallet", "savings")["text"]

    def let_pass(self, hours):
        """Stop everything, and start it again later."""
        self.close()
        self.shift_ns += hours * 3_600 * 10**9
        self.start(COORDINATOR, *self.nodes)
        self.await_clocks()

    def await_clocks(self):
        for node in self.nodes:
            eventually(lambda node=node: not self.told(node, "status")["clock_in_doubt"], pause_s=0.3)


@contextmanager
def running(name, root, nodes):
    """Unpack an archive, and run its coordinator and these nodes."""
    folder = unpack(ARCHIVES / f"{name}.tar.gz", root)
    facts = json.loads((folder / "facts.json").read_text())
    for config in folder.rglob("config.yaml"):
        config.write_text(config.read_text().replace("@ROOT@", str(folder)))
    shift_ns = facts["left_at_ms"] * 1_000_000 - time.time_ns()
    cluster = StatedCluster(folder, dict.fromkeys(nodes, ""), popen=Warm, facts=facts, shift_ns=shift_ns)
    with alone_at(facts["endpoint"]), cluster:
        cluster.start(COORDINATOR, *nodes)
        yield cluster


@contextmanager
def private_chain(cluster, client, port):
    """Run `assent regtest` on the chain that the archive's client has stored."""
    with (cluster.root / "chain.log").open("ab") as log:
        command = cluster.words(client, "regtest", "--wallet", "savings", "--port", str(port))
        chain = cluster._opened(command, log)
    try:
        assert chain.stdout.readline(), "assent regtest did not start"
        yield
    finally:
        chain.send_signal(signal.SIGINT)
        chain.wait()
        chain.stdout.close()
