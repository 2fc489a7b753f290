"""`assent passphrase`: another passphrase for everything of this device."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.datadir import kdf_cost
from assent.cli.call import Call, PassphraseSource, common, passphrase_options
from cluster.errors import UsageError, WrongPassphrase
from cluster.keys.seed import Seed
from cluster.process.config import BESIDE
from cluster.process.party import seal_seed, unseal_seed
from cluster.storage.datadir import DataDir
from cluster.storage.files import write_private

__all__ = ["passphrase"]


@click.command()
@common
@passphrase_options
@click.option(
    "--new-passphrase-file", type=click.Path(path_type=Path), help="Read the new one from this private file."
)
@click.option(
    "--kdf-memory", type=int, help="MiB for the passphrase's key derivation (default 256, at least 19)."
)
def passphrase(call: Call, *, new_passphrase_file: Path | None, kdf_memory: int | None) -> None:
    """Change the passphrase of this device: of its node, and of its coordinator and client if it has them.

    What runs goes on; the new one is asked for from the next command on. The 24 words stay the same.
    """
    datadir, cost = call.locate(), kdf_cost(kdf_memory)
    old, seed = call.open_seed(datadir)
    new = PassphraseSource(new_passphrase_file).read("New passphrase", confirm=True)
    if new == old:
        raise UsageError("this is the passphrase that it has already; nothing was changed")
    parties = [one for one in map(datadir.beside, BESIDE) if one.seed_file.exists()]
    # All are sealed before one is written. The node's comes last: until then the same command goes on.
    sealed = [(one, seal_seed(_opened(one, old, new), new, cost)) for one in parties]
    for party, data in (*sealed, (datadir, seal_seed(seed, new, cost))):
        write_private(party.seed_file, data)
    seed.wipe()
    changed = [str(one.path) for one in (*parties, datadir)]
    call.output.give({"changed": changed}, "the passphrase was changed")


def _opened(datadir: DataDir, old: bytes, new: bytes) -> Seed:
    """The seed of another party of the device; an interruption can have come before or after its turn."""
    try:
        return unseal_seed(datadir, old)
    except WrongPassphrase:
        return unseal_seed(datadir, new)
