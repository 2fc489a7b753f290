"""Owners who reply over the control sockets, which is faster than starting a command."""

from __future__ import annotations

from e2e.warm import WarmCluster

from assent.demo.local_cluster import NETWORK
from cluster.admin.node_handler import proof_of
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.wallets.backup import read_backup


class Owners(WarmCluster):
    """A local cluster whose owners use the control sockets directly."""

    def say_yes(self, node: str, subject: str, *, yes: bool = True) -> None:
        """Do what `assent approve` or `assent refuse` does."""
        datadir = DataDir(self.datadir(node), NETWORK)
        passphrase = (self.root / f"{node}.passphrase").read_bytes().strip()
        identity = unseal_seed(datadir, passphrase).keys(NETWORK).identity()
        challenge = self.ask(node, {"do": "challenge"})["challenge"]
        answer = {"do": "answer", "id": subject, "yes": yes, "challenge": challenge}
        self.ask(node, proof_of(answer, identity.sign))

    def show_copy(self, node: str, wallet: str) -> None:
        """Do what `assent backup show` and `assent backup check` do."""
        file = str(self.ask(node, {"do": "backup", "wallet": wallet})["file"])
        (self.root / f"{node}.{wallet}.json").write_text(file)
        made = read_backup(file.encode())[1]
        shown = {"wallet_id": made.wallet_id.hex(), "acknowledgement": made.acknowledgement.hex()}
        self.ask(node, {"do": "copy", **shown})

    def owners_answer(self, wallet: str) -> None:
        """Make every reachable owner approve everything that is pending for this wallet."""
        for node in self.nodes:
            if node not in self.running:
                continue
            try:
                for entry in self.pending(node):
                    if entry["wallet"] == wallet and entry["kind"] == "wallet":
                        self.say_yes(node, str(entry["id"]))
                    elif entry["wallet"] == wallet and entry["kind"] == "copy":
                        self.show_copy(node, wallet)
            except ClusterError:
                pass  # the node was killed; it asks again after its restart
