"""Worlds whose roster, wallets and policies are of mainnet. They are simulated, like all worlds."""

from __future__ import annotations

from msgspec.structs import replace
from worlds.air_gapped_nodes import DealingWorld
from worlds.nodes import NodeWorld


class Mainnet(NodeWorld):
    def _roster(self):
        return replace(super()._roster(), network="mainnet")

    def charter(self, *args, **more):
        return replace(super().charter(*args, **more), network="mainnet")

    def adopt(self, name, text, *args, **more):
        return super().adopt(name, text.replace("regtest", "mainnet"), *args, **more)


class AirGappedMainnet(Mainnet, DealingWorld):
    pass
