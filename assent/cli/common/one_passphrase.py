"""Lets one command unlock several times, with a passphrase that is typed once."""

from __future__ import annotations

from assent.cli.common.call import Call, PassphraseSource
from cluster.errors import WrongPassphrase
from cluster.io.storage.datadir import DataDir
from cluster.process.party import unseal_seed
from cluster.protocol.keys.seed import Seed

__all__ = ["OnePassphrase"]


class OnePassphrase(Call, frozen=True):
    """A call that keeps the passphrase until `forget`."""

    @classmethod
    def of(cls, call: Call) -> OnePassphrase:
        """Return a call with the same options."""
        return cls(call.output, call.datadir, call.network, call.passphrase)

    def new_passphrase(self, prompt: str = "New passphrase", source: PassphraseSource | None = None) -> bytes:
        """Read a new passphrase, and keep it."""
        self.passphrase.kept[:] = [super().new_passphrase(prompt, source)]
        return self.passphrase.kept[0]

    def open_seed(self, datadir: DataDir) -> tuple[bytes, Seed]:
        """Decrypt the seed. Read the passphrase only if none is kept, or this data directory has another."""
        if self.passphrase.kept:
            try:
                return self.passphrase.kept[0], unseal_seed(datadir, self.passphrase.kept[0])
            except WrongPassphrase:
                self.forget()
        passphrase, seed = super().open_seed(datadir)
        self.passphrase.kept[:] = [passphrase]
        return passphrase, seed

    def forget(self) -> None:
        """Drop the passphrase, so that whoever finds the waiting terminal cannot approve with it."""
        self.passphrase.kept.clear()
