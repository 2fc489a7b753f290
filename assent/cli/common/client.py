"""Open the client's data directory for a command, and prompt for the passphrase if it is needed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from assent._client.client_device import reject_node, reject_viewer
from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent.cli.common.call import Call
from cluster.io.storage.datadir import DataDir
from cluster.process.lending import lent_keys
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import ConnectionKeys

__all__ = ["as_client", "client_datadir", "terminal_keys"]


def client_datadir(call: Call) -> DataDir:
    """Return the data directory of this device's client.

    Raise ConfigError if this device is only a node. The error names the client on which to run the command.
    """
    datadir = call.locate("client")
    reject_node(datadir)
    return datadir


def terminal_keys(party: Party) -> ConnectionKeys | None:
    """Return the client's keys as the running node lends them to an unlocked terminal, or None if it does not."""
    return lent_keys(party.datadir, party.part.identity)


@contextmanager
def as_client(
    call: Call,
    *,
    pays: bool = False,
    reads: bool = False,
    before_unlock: Callable[[Party], None] | None = None,
) -> Iterator[ClientSession]:
    """Unlock this device's client, and yield a session in which a command can contact the cluster.

    The data directory is locked against other processes, except while the user types the passphrase.

    Args:
      pays: Skip the passphrase prompt if `assent unlock` was run on this terminal.
      reads: A viewer may run this command too.
      before_unlock: A check to run before the prompt, so that a command can fail early.
    """
    with opened(client_datadir(call), "client") as party:
        party.need_roster()
        if not reads:
            reject_viewer(party)
        if before_unlock is not None:
            before_unlock(party)
        keys: ConnectionKeys | None = None
        if call.passphrase.asks:
            party.leave()
            keys = terminal_keys(party) if pays else None
        keys = keys or party.keys(call.unlock(party.datadir))
        party.enter()
        yield ClientSession(call.output.report, party, keys, wallets_of_client(party))
