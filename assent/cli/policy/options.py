"""Options that several `assent policy` commands share."""

from __future__ import annotations

from pathlib import Path

import click

__all__ = ["base_option", "policy_wallet_option"]

base_option = click.option(
    "--base",
    type=click.Path(path_type=Path),
    help="File of the profile that FILE extends (default: NAME.yaml in the same directory, for `extends: NAME`).",
)
policy_wallet_option = click.option(
    "--wallet",
    default="",
    help="Use this wallet's own policy (default: the policy for all wallets without their own).",
)
