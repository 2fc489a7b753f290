"""A world with exactly the roster, wallet and policies that `assent start` plans for a ready set-up."""

from __future__ import annotations

from collections.abc import Sequence

from worlds.pairings import READY
from worlds.policed import PolicedWorld

from cluster.features.pairing.protocol.plan import client_name
from cluster.features.pairing.protocol.planning import RequestedWallet, make_plan
from cluster.features.pairing.protocol.set_ups import TREASURER
from cluster.features.pairing.protocol.tiers import Tiers
from cluster.protocol.messages.codec import decode
from cluster.protocol.roster.public_part import HOST_KEYS, PublicPart
from cluster.protocol.roster.roster import ROSTER_VERSION, Roster
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash

RESCUE = "bcrt1qw508d6qejxtdg4y5r3zarvary0c5xw7kygt080"

NODES = {
    "solo": ("home", "phone", "spare"),
    "tiers": ("home", "phone", "spare"),
    "couple": ("ann", "bob", "spare"),
    "company": ("home", "office", "branch", "audit", "spare"),
    "shop": ("home", "phone", "spare"),
}
"""Each set-up's nodes, in the order in which they join. The first runs `assent start`."""

TREASURERS = ("tara", "theo", "tess")


class StartedWorld(PolicedWorld):
    """The cluster that `assent start --set-up SET_UP` makes with its default answers. Call `make_wallet` next.

    A seat has its party's roster name, except that the first device's coordinator and client are "coord" and
    "client". A node called "phone" and those in `offline` have no client. All nodes run online here: stop a node
    to model that it is air-gapped or switched off. `policies` has each node's policy text.

    With `offers`, the joining computers offer a second coordinator, as they do on a local network. Its seat is
    "second".
    """

    listed = HOST_KEYS

    def __init__(
        self,
        set_up: str,
        *,
        nodes: Sequence[str] = (),
        threshold: int = 0,
        treasurers: Sequence[str] = TREASURERS,
        offline: Sequence[str] = (),
        rescue: str = RESCUE,
        seed: int = 1,
        offers: bool = False,
    ) -> None:
        self._joined = tuple(nodes or NODES[set_up])
        n = len(self._joined)
        tiers = Tiers(signer=(offline or self._joined)[-1]) if set_up == "tiers" else None
        self.wish = RequestedWallet(set_up, "savings", threshold or n // 2 + 1, tuple(offline), rescue, tiers)
        computers = [name for name in self._joined[1:] if name != "phone" and name not in offline]
        self.clients = ("client", *map(client_name, computers))
        people = dict.fromkeys(treasurers if set_up == "company" else (), (TREASURER,))
        self.second_host = computers[0] if offers else ""
        coordinators = ("coord", "second") if offers else ("coord",)
        super().__init__("", self.wish.threshold, n, seed=seed, people=people, coordinators=coordinators)
        self.policies = dict(zip(self.node_names, self.plan.policies, strict=True))
        for name, policy in self.policies.items():
            self.adopt(name, policy)

    def name_nodes(self) -> tuple[str, ...]:
        return tuple(sorted(self._joined))

    def parties_of(self, name: str) -> tuple[str, ...]:
        """Return the seats that are lost with the device of the node or treasurer `name`."""
        if name == self._joined[0]:
            return (name, "coord", "client")
        if name == self.second_host:
            return (name, "second", client_name(name))
        return (name, client_name(name)) if client_name(name) in self.clients else (name,)

    def lose(self, name: str) -> None:
        """Stop everything that runs on the device of `name`."""
        for seat in self.parties_of(name):
            self.stop(seat)

    def charter(self, index: int = 0, name: str = "savings") -> Charter:
        """Return the planned charter, or for another index that of a further wallet."""
        return super().charter(index, name) if index else decode(self.plan.charter, Charter)

    def make_wallet(self, index: int = 0, name: str = "savings", *, ms: int = 60_000) -> Wallet:
        return super().make_wallet(index, name, ms=ms)

    def _roster(self) -> Roster:
        first = self._joined[0]
        beside = (
            self._part("coord", "coordinator", f"{first}-coordinator"),
            self._part("client", "client", client_name(first)),
        )
        parts = [self._part(name, "node", name) for name in self._joined]
        parts += [self._part(name, "person", name) for name in self.people]
        commitments = [bytes(32)] * len(parts)
        parts += [self._part(name, "client", name) for name in self.clients[1:]]
        if self.second_host:
            parts.append(self._part("second", "coordinator", f"{self.second_host}-coordinator"))
        ids = {"cluster_id": tagged_hash("test/cluster"), "wallet_id": tagged_hash("test/wallet")}
        self.plan = make_plan(self.wish, parts, beside, commitments, READY, **ids)
        return decode(self.plan.roster, Roster)

    def _part(self, seat: str, role: str, name: str) -> PublicPart:
        secrets = [self._secrets(seat, index) for index in range(self.listed if role == "node" else 0)]
        return PublicPart(
            version=ROSTER_VERSION,
            network="regtest",
            role=role,
            name=name,
            identity=self.seats[seat].identity.public,
            transport=tagged_hash("test/transport", seat.encode()),
            host_pubkeys=tuple(secret.host_key.point().to_bytes() for secret in secrets),
            signing_pubkeys=tuple(secret.signing_key.point().to_bytes() for secret in secrets),
            roles=(name,) if role == "node" else self.people.get(name, ()),
            endpoint={"coord": "tcp://127.0.0.1:7711", "second": "tcp://127.0.0.1:7811"}.get(seat, ""),
            person="",
        )
