"""What every command does first and last on a client that has a state store."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING

import click

from assent._client.keeping import prepare
from assent._client.stored_log.uploader import forget_uploader, uploader_of
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir

if TYPE_CHECKING:
    from assent.cli.call import Call

__all__ = ["using_store"]

_FOR_THE_WRITER = frozenset(
    {
        "pay",
        "consolidate",
        "sign",
        "receive",
        "address",
        "keygen",
        "wallet create",
        "wallet move",
        "wallet take",
        "token create",
        "invoice create",
        "channel open",
        "channel setup",
        "channel loop-out",
    }
)
"""The commands that compare with the store first. A rescue, a stop or a revocation must never be among them."""


@contextmanager
def using_store(call: Call, datadir: DataDir) -> Iterator[None]:
    """Let the command in the `with` block reach the store, through the wallet service or else with the passphrase."""
    context, access = click.get_current_context(), uploader_of(datadir).access
    had_keys = access.own is not None
    try:
        # A typed passphrase also confirms a payment's summary, so it is neither read before that nor kept.
        if not call.passphrase.asks:
            access.prompt = partial(call.keep_passphrase, datadir)
        if context.command_path.partition(" ")[2] in _FOR_THE_WRITER:
            prepare(datadir, call.output.report)
        if call.passphrase.asks and "passphrase_file" in context.params:
            access.prompt = partial(call.unlock, datadir)
        yield
    except ClusterError as error:
        if error.code == "log-replaced":
            with suppress(ClusterError):
                prepare(datadir, call.output.report)  # so that the next try has the store's log
        raise
    finally:
        access.prompt = None
        if not had_keys:
            forget_uploader(datadir)
