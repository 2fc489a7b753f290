"""`assent passphrase`: change the passphrase of this device's node, coordinator and client."""

from __future__ import annotations

from pathlib import Path

import click

from assent._device.directory.datadir import kdf_cost
from assent._device.directory.locating import find_lone_oracle
from assent._device.keys.passphrase import change_passphrase
from assent.cli.common.call import Call, PassphraseSource, common, passphrase_options
from assent.cli.common.options import kdf_memory_option
from cluster.process.control_socket import process_at

__all__ = ["passphrase"]


@click.command()
@common
@passphrase_options
@click.option(
    "--new-passphrase-file",
    type=click.Path(path_type=Path),
    help="Read the new passphrase from this file, which must have mode 600.",
)
@kdf_memory_option
def passphrase(call: Call, *, new_passphrase_file: Path | None, kdf_memory: int | None) -> None:
    """Change the passphrase of this device's node, and of its coordinator and client if it has them.

    Running processes are not affected. The next command asks for the new passphrase. The seed phrase does not change.

    \b
    Examples:
      assent passphrase
    """
    datadir, cost = find_lone_oracle(call.datadir, call.network) or call.locate(), kdf_cost(kdf_memory)
    old, seed = call.open_seed(datadir)
    new = call.new_passphrase(source=PassphraseSource(new_passphrase_file))
    changed = change_passphrase(datadir, seed, old, new, cost)
    call.output.give({"changed": [str(party.path) for party in changed]}, "the passphrase was changed")
    if process_at(datadir.control_socket):
        call.output.talk(
            "restart this device soon, since `assent run` needs the new one to start a killed node again"
        )
