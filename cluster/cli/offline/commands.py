"""`assent offline`: both ends of a trip to a device without network."""

from __future__ import annotations

import click

from cluster.cli.offline.exporting import export
from cluster.cli.offline.importing import take_answer
from cluster.cli.offline.looking import address, backup, status
from cluster.cli.offline.visiting import join, sign


@click.group(commands=[export, sign, take_answer, join, address, backup, status])
def offline() -> None:
    """Sign with a device that has no network: `export` here, `sign` there, `import` here (assent pages the-safe)."""
