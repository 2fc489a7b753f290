"""The options that the commands which propose or approve a change of members share."""

from __future__ import annotations

import click

__all__ = [
    "channels_unreviewed_option",
    "fingerprint_option",
    "spare_option",
    "threshold_option",
    "unreviewed_option",
    "yes_option",
]

yes_option = click.option("--yes", is_flag=True, help="Do not ask for confirmation (for scripts).")

fingerprint_option = click.option(
    "--fingerprint",
    "words",
    default="",
    metavar="WORDS",
    help="The twelve words on the newcomer's screen (for scripts). Without it, you are asked for two.",
)

spare_option = click.option(
    "--spare",
    "spares",
    multiple=True,
    metavar="NODE",
    help="A node that is switched off or air-gapped, so that the short delay does not wait for it. Repeatable.",
)

threshold_option = click.option(
    "--threshold",
    type=click.IntRange(1, 32),
    callback=lambda context, parameter, value: value or 0,
    metavar="T",
    help="How many nodes together can spend afterwards (default: as many as now).",
)

unreviewed_option = click.option(
    "--accept-unreviewed",
    is_flag=True,
    help=(
        "Acknowledge that nobody outside the project has reviewed the protocol for changing nodes (for scripts). "
        "Only mainnet asks for that, and --yes does not imply it."
    ),
)

channels_unreviewed_option = click.option(
    "--accept-unreviewed",
    is_flag=True,
    help=(
        "Acknowledge that nobody outside the project has reviewed the protocol of channels (for scripts). Only a "
        "channel wallet on mainnet asks for that, and no other option implies it."
    ),
)
