"""The `--kdf-memory` option of the commands that encrypt a seed."""

from __future__ import annotations

import click

__all__ = ["kdf_memory_option"]

kdf_memory_option = click.option(
    "--kdf-memory",
    type=int,
    help=(
        "Memory that the passphrase hash uses, in MiB. More memory makes guessing slower (default: 256, "
        "minimum: 19)."
    ),
)
