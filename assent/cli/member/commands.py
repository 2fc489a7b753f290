"""The command group `assent member`."""

from __future__ import annotations

import click

__all__ = ["member"]


@click.group()
def member() -> None:
    """Show and change the people, clients, viewers and coordinators, or suspend any member."""
