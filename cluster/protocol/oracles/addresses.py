"""The scripts of a wallet's first addresses, which block proofs cover."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from taproot import PublicWallet, WalletPath

_AT_ONCE = 100


class Addresses:
    """`paths` has the derivation path of each script derived so far."""

    def __init__(self, wallet: PublicWallet) -> None:
        self._wallet, self._counts = wallet, [0, 0]
        self.paths: dict[bytes, WalletPath] = {}

    def derive(self, counts: Sequence[int]) -> Iterator[None]:
        """Derive scripts until each branch has that many. Yield after every hundred, so that the caller can pause."""
        for branch, count in enumerate(counts):
            for index in range(self._counts[branch], count):
                path = WalletPath(branch, index)
                self.paths[self._wallet.script(path)] = path
                self._counts[branch] = index + 1
                if self._counts[branch] % _AT_ONCE == 0:
                    yield
