"""Chooses the address at which a payment pays another wallet of the same client."""

from __future__ import annotations

from dataclasses import dataclass

from assent._client.datadir.records import wallet_of
from assent._client.payees.history import PaidPayees
from assent._client.payees.knowing import wallets_of
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.following import wallet_beside
from assent._client.syncing.state import SyncedWallet
from cluster.errors import UsageError
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import WALLET
from policy.profile.wording import shown
from taproot import CHANGE, WalletPath

__all__ = ["OwnWallets"]


@dataclass(frozen=True, slots=True)
class OwnWallets:
    """The other wallets that a payment from `payer` can name. `key` is that payment's idempotency key, if any."""

    payer: SyncedWallet
    key: str | None

    def names(self) -> list[str]:
        """Return the names of the client's other wallets."""
        wallets = self.payer.ledger.client_wallets().wallets
        return [
            name for name, entry in wallets.items() if entry.charter.wallet_id != self.payer.ledger.wallet_id
        ]

    def script(self, name: str, sats: int) -> bytes:
        """Return a change address of a wallet, since a receiving one may be a customer's. Policies count all of them.

        A repeated command gets the address of the payment that it repeats, or it would pay twice.
        """
        if name not in self.names():
            raise UsageError(
                f"this client has no other wallet `{shown(name, 64)}`; `assent wallet list` names them",
                code="unknown-payee",
            )
        entry = wallet_of(self.payer.ledger.client_wallets(), name)
        target = next(
            (it for it in wallets_of(self.payer.ledger) if it.wallet_id == entry.charter.wallet_id), None
        )
        if target is not None and (earlier := self._earlier(target, name, sats)):
            return earlier
        if target is None or not target.may_receive or entry.refuses_deposits:
            raise UsageError(
                f"wallet {name} is unfinished, was moved, or is not held by enough trusted nodes; pay another wallet",
                code="invalid-payee",
            )
        with wallet_beside(self.payer, name) as payee:
            return target.public.script(WalletPath(CHANGE, payee.next_change(payee.ledger.state())))

    def _earlier(self, target: Wallet, name: str, sats: int) -> bytes:
        if self.key is None:
            scripts = PaidPayees.of(self.payer.book).last_to_wallet(WALLET + name, sats)
        else:
            with all_wallets(self.payer.ledger) as wallets:
                keyed = [wallets[holder].index.load(it) for holder, it in wallets.with_key(self.key)]
            outputs = (output for payment in keyed if payment for output in payment.record.outputs)
            scripts = [output.script for output in outputs if output.name == WALLET + name]
        paths = ((script, target.public.find_own(script)) for script in scripts)
        return next((script for script, path in paths if path and path.branch == CHANGE), b"")
