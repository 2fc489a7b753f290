"""A wallet with an external cosigner: on the main MuSig2 path, or in a leaf beside a FROST key."""

from __future__ import annotations

from worlds.outside import Outsiderly
from worlds.spends import STRANGER
from worlds.world import World

from cluster.devices.client import Client
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import Cosigned
from cluster.protocol.wallets.charter import LeafPlan
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

SCHEMES = ("musig2", "frost")


class _World(World):
    clients = ("client", "other")


class CosignedWorld:
    """Two nodes and an external cosigner, all of whom must sign."""

    def __init__(self, scheme: str, *, coordinators: tuple[str, ...] = ("coord",)) -> None:
        self.world = _World(3 if scheme == "musig2" else 2, 2, coordinators=coordinators)
        self.world.scheme = scheme
        self.core = Outsiderly("core")
        self.world.outsiders = (self.core.entry(cosigns=scheme == "musig2"),)
        self.leaf = "" if scheme == "musig2" else "all"
        if self.leaf:
            self.world.leaves = (LeafPlan(self.leaf, "musig", (0, 1, 2), 3),)
        self.wallet = self.world.make_wallet()

    def committed(self, label: str = "rent", *, fee_sats: int = 500, core: Outsiderly | None = None) -> bytes:
        """Return a PSBT with the cosigner's public nonces. The cosigner keeps only the latest secret nonces."""
        coin = Coin(OutPoint(tagged_hash("test/coin", label.encode()), 0), 100_000, WalletPath(0, 0))
        psbt = build_psbt(
            self.wallet.public,
            coins=[coin],
            payments=[Payment(STRANGER, 40_000)],
            fee_sats=fee_sats,
            change=WalletPath(1, 0),
        )
        return (core or self.core).commit(self.wallet, psbt, (0, 1, 2), self.leaf)

    def asks(self, psbt: bytes, note: str = "", *, client: str = "client") -> SigningView:
        """Make a client request signatures."""
        machine = self.world.seats[client].machine
        assert isinstance(machine, Client)
        request_id, step = machine.request(
            self.wallet, psbt, note, self.world.now, self.world.entropy(), leaf=self.leaf
        )
        self.world.perform(client, step)
        return machine.signing[request_id]

    def gets_file(self, psbt: bytes, note: str = "") -> SigningView:
        """Request signatures and run until all nodes have contributed theirs."""
        view = self.asks(psbt, note)
        assert self.world.run(lambda: bool(view.parts)), (view.state, view.codes)
        return view

    def hands_in(self, view: SigningView, core: Outsiderly | None = None) -> None:
        """Make the cosigner sign, and submit its part through the client."""
        said = Cosigned(((core or self.core).sign(view.subject, view.parts),))
        step = self.world.client.cosign(view.subject.request_id, said, self.world.now, self.world.entropy())
        self.world.perform("client", step)
