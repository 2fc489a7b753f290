"""Open the client's data directory for a command, and prompt for the passphrase if it is needed."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from assent._client.client_device import reject_node
from assent._client.records import wallets_of_client
from assent._client.session import ClientSession
from assent.cli.call import Call
from cluster.keys.seed import ConnectionKeys
from cluster.process.lending import lent_keys
from cluster.process.party import Party, opened
from cluster.storage.datadir import DataDir

__all__ = ["as_client", "client_datadir"]


def client_datadir(call: Call) -> DataDir:
    """Return the data directory of this device's client. On a node without one, raise ConfigError naming the client."""
    datadir = call.locate("client")
    reject_node(datadir)
    return datadir


@contextmanager
def as_client(
    call: Call, *, pays: bool = False, before_unlock: Callable[[Party], None] | None = None
) -> Iterator[ClientSession]:
    """Yield a client session, with the data directory locked and the keys decrypted.

    The lock is released while the user types the passphrase. With `pays`, no passphrase is needed on a terminal
    where `assent unlock` was run. `before_unlock` is called before the prompt, so that a command can fail
    early; for example, `require_coordinator` raises if no coordinator is running.
    """
    with opened(client_datadir(call), "client") as party:
        party.need_roster()
        if before_unlock is not None:
            before_unlock(party)
        keys: ConnectionKeys | None = None
        if call.passphrase.asks:
            party.leave()
            keys = lent_keys(party.datadir, party.part.identity) if pays else None
        keys = keys or party.keys(call.unlock(party.datadir))
        party.enter()
        yield ClientSession(call.output.report, party, keys, wallets_of_client(party))
