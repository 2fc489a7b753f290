"""What every command does first and last on a client that has a state store."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import click

from assent._client.datadir.stamps import log_stamp
from assent._client.keeping import finish_uploads
from assent._client.stored_log.role import Role, read_role
from assent._client.stored_log.uploader import forget_uploader, uploader_of
from assent._client.takeover.starting import prepare
from assent.events import Progress
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.witness import Witness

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
        "wallet reopen",
        "wallet take",
        "token create",
        "invoice create",
        "channel open",
        "channel setup",
    }
)
"""The commands that compare with the store first. A rescue, a stop or a revocation must never be among them."""


@contextmanager
def using_store(
    datadir: DataDir, unlock: Callable[[], object], progress: Progress, *, asks: bool
) -> Iterator[None]:
    """Let the command in the `with` block reach the store, through the wallet service or else with the passphrase.

    `asks` says that `unlock` prompts at the terminal.
    """
    context, access = click.get_current_context(), uploader_of(datadir).access
    had_keys = access.own is not None
    try:
        # A typed passphrase also confirms a payment's summary, so it is neither read before that nor kept.
        if not asks:
            access.prompt = unlock
        if _compares_first(context.command_path.partition(" ")[2], datadir):
            prepare(datadir, progress)
        if asks and "passphrase_file" in context.params:
            access.prompt = unlock
        with _listing_at_standby(datadir):
            yield
    except ClusterError as error:
        if error.code == "log-replaced":
            with suppress(ClusterError):
                prepare(datadir, progress)  # so that the next try has the store's log
        raise
    finally:
        access.prompt = None
        finish_uploads(datadir)
        if not had_keys:
            forget_uploader(datadir)


@contextmanager
def _listing_at_standby(datadir: DataDir) -> Iterator[None]:
    """List as unsettled what the command records on a standby, since that never reaches the writer."""
    role, before = read_role(datadir), log_stamp(datadir)
    try:
        yield
    finally:
        if role.role is Role.STANDBY and read_role(datadir) == role and log_stamp(datadir) != before:
            from assent._client.stored_log.own_acts import list_standby_acts

            with suppress(ClusterError):  # a takeover lists them in any case
                list_standby_acts(datadir, Witness.head_in(before).height)


def _compares_first(command: str, datadir: DataDir) -> bool:
    if command == "channel loop-out":
        from assent._client.payments.driving.unsent_claims import must_follow_claims

        return not must_follow_claims(datadir)  # a repeat may have to raise a claim's fee
    if command == "prove":
        options = click.get_current_context().params
        is_check = options["check"] is not None or options["signature"] is not None
        return not (is_check or options["withdraw"] or options["list"])
    return command in _FOR_THE_WRITER
