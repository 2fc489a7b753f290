"""The `assent offline` command group, with the commands for both the online device and the air-gapped signer."""

from __future__ import annotations

import click

from assent.cli.offline.carry import carry
from assent.cli.offline.exporting import export
from assent.cli.offline.importing import take_answer
from assent.cli.offline.members import acknowledge, members, suspend
from assent.cli.offline.show import address, backup, status
from assent.cli.offline.signing import join, sign


@click.group(
    commands=[carry, export, sign, take_answer, join, address, backup, status, members, suspend, acknowledge]
)
def offline() -> None:
    """Sign with an air-gapped signer, by file or QR codes.

    Signing takes three steps: `export` on an online device, `sign` on the air-gapped signer, and `import` on the
    online device. With a USB drive, `carry` takes both online steps. See `assent pages air-gapped-signer`.
    """
