"""`assent demo`: run a complete example on this machine."""

from __future__ import annotations

import tempfile
from pathlib import Path

import click

from assent.cli.common.call import Call, common
from assent.cli.common.output import in_btc
from cluster.errors import UsageError
from cluster.io.presence import exists

__all__ = ["demo"]


@click.command()
@common
@click.option(
    "--dir",
    "directory",
    type=click.Path(path_type=Path),
    help="New directory for the demo's files (default: a temporary one).",
)
@click.option(
    "--lightning", is_flag=True, help="Run two clusters that pay through a Lightning channel instead."
)
def demo(call: Call, *, directory: Path | None, lightning: bool) -> None:
    """Run a whole cluster on this machine with test coins.

    The demo starts three nodes, a coordinator and a private regtest chain. It generates a 2-of-3 key, signs and mines
    a payment, and shows the nodes refusing a theft.

    \b
    Examples:
      assent demo
      assent demo --lightning
      assent demo --dir /tmp/my-demo
    """
    from cluster.process.serving import check_backend

    check_backend()
    if directory is not None and exists(directory):
        raise UsageError(f"--dir {directory} already exists; choose a new directory", code="datadir-exists")
    root = directory.absolute() if directory else Path(tempfile.mkdtemp(prefix="assent-demo-")) / "cluster"

    def tell(line: str) -> None:
        # Only people read this, also in a pipe or a log. Scripts have `--json`.
        call.output.talk(in_btc(line))

    if lightning:
        from assent.demo.lightning import LightningDemo

        facts = LightningDemo(root, tell).run()
    else:
        from assent.demo.demo import Demo

        facts = Demo(root, tell).run()
    call.output.give(facts, "")
