"""Options that several `assent policy` commands share."""

from __future__ import annotations

from pathlib import Path

import click

__all__ = ["base_option", "policy_wallet_option"]

base_option = click.option(
    "--base",
    type=click.Path(path_type=Path),
    help=(
        "If the policy inherits from a parent with `extends: NAME`, read the parent from this file "
        "(default: NAME.yaml in the policy's directory)."
    ),
)
policy_wallet_option = click.option(
    "--wallet",
    default="",
    help=(
        "Work on the separate policy of this wallet. By default, the command works on the node's general "
        "policy, which covers every wallet that has no separate one."
    ),
)
