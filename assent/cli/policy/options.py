"""Options that several `assent policy` commands share."""

from __future__ import annotations

from pathlib import Path

import click

__all__ = ["base_option", "policy_wallet_option"]

base_option = click.option(
    "--base",
    type=click.Path(path_type=Path),
    help="File of the base profile that FILE names in `extends: NAME` (default: NAME.yaml next to FILE).",
)
policy_wallet_option = click.option(
    "--wallet",
    default="",
    help="Name of the wallet whose policy to use (default: the policy shared by all wallets "
    "that have none of their own).",
)
