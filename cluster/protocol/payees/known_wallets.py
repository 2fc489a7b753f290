"""What a device knows itself about the wallets that policies and proposals name."""

from __future__ import annotations

from collections.abc import Callable, Container, Mapping
from dataclasses import dataclass

from cluster.protocol.payees.our_wallets import our_wallets
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import NamedWallet

__all__ = ["NO_WALLETS", "KnownWallets"]


@dataclass(frozen=True, slots=True, eq=False)
class KnownWallets:
    """A live view of a device's wallets by id."""

    wallets: Mapping[bytes, Wallet]
    roster: Roster | None
    suspended: Container[bytes] = ()
    is_moved: Callable[[Wallet], bool] = lambda wallet: False

    def name_of(self, wallet_id: bytes) -> str:
        """Return a wallet's name if it is one of `our_wallets` and has not been moved, and otherwise ""."""
        wallet = self.wallets.get(wallet_id)
        if wallet is None or self.roster is None or not our_wallets([wallet], self.roster, self.suspended):
            return ""
        return "" if self.is_moved(wallet) else wallet.charter.name

    def has(self, wallet_id: bytes, script: bytes) -> bool | None:
        """Return whether a wallet has a script. None if the wallet is unknown, or has it but is not ours."""
        if (wallet := self.wallets.get(wallet_id)) is None:
            return None
        if wallet.public.find_own(script) is None:
            return False
        return True if self.name_of(wallet_id) else None

    def called(self, name: str) -> list[NamedWallet]:
        """Return the wallets with this name, ours or not."""
        return [NamedWallet(key, name) for key, it in self.wallets.items() if it.charter.name == name]

    def resolve(self, typed: NamedWallet) -> NamedWallet:
        """Return the id and name of the wallet that somebody means. Raise ValueError unless that is one of ours."""
        ids = [typed.id] if typed.has_id else [wallet.id for wallet in self.called(typed.name)]
        known = [key for key in ids if key in self.wallets]
        ours = [NamedWallet(key, name) for key in known if (name := self.name_of(key))]
        if not known:
            raise ValueError(f"{typed}: this device has no such wallet; `assent wallet list` names them")
        if not ours:
            raise ValueError(
                f"{typed.word} is unfinished, was moved, was not acknowledged by most nodes, or suspended or "
                "removed nodes can spend it; name another wallet"
            )
        if len(ours) > 1:
            raise ValueError(f"several wallets are called {typed.name}; write {' or '.join(map(str, ours))}")
        if typed.name not in {"", ours[0].name}:
            raise ValueError(f"{typed} has the id of the wallet {ours[0].name}; remove the # and the id")
        return ours[0]


NO_WALLETS = KnownWallets({}, None)
