"""`assent offline`: both ends of a trip to a device without network."""

from __future__ import annotations

import click

from assent.cli.offline.exporting import export
from assent.cli.offline.importing import take_answer
from assent.cli.offline.show import address, backup, status
from assent.cli.offline.signing import join, sign


@click.group(commands=[export, sign, take_answer, join, address, backup, status])
def offline() -> None:
    """Sign with a device that has no network: `export` here, `sign` there, `import` here (assent pages the-safe)."""
