"""The prompt at which a device's owner acknowledges the risk of mainnet."""

from __future__ import annotations

import textwrap

import click

from assent.cli.common.output import Output
from assent.events import Level
from cluster.features.pairing.protocol.mainnet import ACKNOWLEDGEMENT, WARNING

__all__ = ["typed_acknowledgement"]


def typed_acknowledgement(output: Output) -> str:
    """Show the warning about mainnet, and return what the user types."""
    output.talk(f"\n{textwrap.fill(WARNING, 80)}\n", Level.WARNING)
    typed: str = click.prompt(f'To go on, type "{ACKNOWLEDGEMENT}"', err=True)
    return typed
