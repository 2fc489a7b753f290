"""Change the passphrase that encrypts a device's seeds."""

from __future__ import annotations

from assent._device.directory.locating import NEXT_KEY, RETIRED, SUCCESSOR
from cluster.errors import UsageError, WrongPassphrase
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_private
from cluster.process.party import seal_seed, unseal_seed
from cluster.process.settings.config import COMPANION_ROLES
from cluster.protocol.keys.sealed import KdfCost
from cluster.protocol.keys.seed import Seed

__all__ = ["change_passphrase"]


def change_passphrase(datadir: DataDir, seed: Seed, old: bytes, new: bytes, cost: KdfCost) -> list[DataDir]:
    """Change a device's passphrase from `old` to `new`, and return the data directories that were updated.

    `seed` is the already decrypted seed of `datadir`, and is wiped on success. If the device also has a
    coordinator and a client, their seeds are re-encrypted too. After an interruption, repeat the call to
    finish.
    """
    if new == old:
        raise UsageError(
            "the new passphrase is the same as the old one; nothing was changed", code="same-passphrase"
        )
    places = [*map(datadir.beside, (*COMPANION_ROLES, SUCCESSOR, RETIRED, NEXT_KEY))]
    companions = [
        party for party in (*places, datadir.beside("client").beside(NEXT_KEY)) if exists(party.seed_file)
    ]
    # Encrypt all before writing any. The node's comes last, so `old` opens it until the change is complete.
    sealed = [(party, seal_seed(_unseal_with_either(party, old, new), new, cost)) for party in companions]
    for party, data in (*sealed, (datadir, seal_seed(seed, new, cost))):
        write_private(party.seed_file, data)
    seed.wipe()
    return [*companions, datadir]


def _unseal_with_either(datadir: DataDir, old: bytes, new: bytes) -> Seed:
    """Decrypt a seed with `old`, or with `new` if an interrupted passphrase change has already re-encrypted it."""
    try:
        return unseal_seed(datadir, old)
    except WrongPassphrase:
        return unseal_seed(datadir, new)
