"""The machines of a company: a second client and three treasurers beside the nodes. Each can be copied and restored."""

import os
import shutil

from payments.wallets.machines import POLICY, Client, Signers
from worlds.channel_client import keys_of, lay_down, lay_down_client
from worlds.channel_members import HOST, Nodes, made
from worlds.suppliers import RULE, Proposing

from cluster.io.storage.datadir import DataDir
from cluster.protocol.records.table import read
from cluster.signer.node.owner_commands import QuarantineEnded

CLIENTS = "client", "laptop"
TREASURERS = "ann", "ben", "cara"
SUPPLIERS = "  - {name: usual, when: {pays_only: suppliers}, then: approve}\n"
COMPANY_POLICY = (
    POLICY.replace("then: ask", "then: {ask: {people: {treasurer: 2}}}")
    .replace("lists: {", "lists: {suppliers: [own], ")
    .replace("tiers:\n", f"tiers:\n{SUPPLIERS}")
    + f"{RULE}\n"
)
"""The savings' policy, with the ready company's approvers and its rule for changes."""


class _Founders(Nodes):
    clients = CLIENTS
    approvers = dict.fromkeys(TREASURERS, ("treasurer",))

    def adopt(self, name, policy):
        super().adopt(name, COMPANY_POLICY)


class CompanySigners(Proposing, Signers):
    """The treasurers' devices run only while they use them."""

    clients, approvers = CLIENTS, _Founders.approvers

    def _made(self, t, n):
        return made(t, n, _Founders)

    _wallets = None

    @property
    def wallets(self):
        """The wallets by name, which stay known while nodes are off or restored."""
        self._wallets = (self._wallets or {}) | (super().wallets if self.is_on("node0") else {})
        return self._wallets

    @property
    def nodes_on(self):
        return [name for name in self.node_names if self.is_on(name)]

    def has_adopted(self, name, mark):
        """Return True if a policy on a node's disk contains `mark`."""
        return any(mark in read(record).text for record in self.seats[name].disk if record.kind == "policy")

    def copy_of(self, name):
        return list(self.seats[name].disk), self.seats[name].anchor

    def restore(self, name, copy):
        """Start a node or a coordinator from a copy of its whole disk, which includes its anchor file."""
        self.stop(name)
        self.seats[name].disk, self.seats[name].anchor = copy
        if name == HOST:
            self._entries.clear()
        self.watch.signed_spends.pop(name, None)
        self.restart(name)

    def end_quarantines(self):
        """Let the owner of each node that is in quarantine end it, and return those nodes."""
        names = [name for name in self.nodes_on if self.node(name).heads.quarantine is not None]
        for name in names:
            self.answer(name, QuarantineEnded())
        return names


def lay_down_company(root, patch):
    """Return the cluster, and write each client to a folder of its name in `root`."""
    for name in CLIENTS:
        (root / name).mkdir()
    cluster = lay_down(root / CLIENTS[0], patch, CompanySigners)
    lay_down_client(cluster, CLIENTS[1], root / CLIENTS[1], patch)
    for name in TREASURERS:
        cluster.stop(name)
    return cluster


class Clients(Client):
    """Both clients' computers. Commands run on the one that `turn_to` has named."""

    def __init__(self, cluster, root, patch, capsys):
        self._root = root
        self._replace(root / CLIENTS[1] / "client", root / CLIENTS[1] / "made")
        super().__init__(cluster, root / CLIENTS[0], patch, capsys)

    def turn_to(self, name):
        os.chdir(self._root / name)
        self.cluster.user = name
        self.datadir = DataDir(self._root / name / "client", self.cluster.network)
        self.keys = keys_of(self.cluster, name)

    def back_up(self, name):
        self._replace(self._root / name / "copy", self._root / name / "client")

    def restore(self, name):
        self._replace(self._root / name / "client", self._root / name / "copy")

    @staticmethod
    def _replace(target, source):
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
