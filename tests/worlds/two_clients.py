"""A channel wallet with the owner's `client`, which has a data directory, and a second client, `web`."""

from contextlib import contextmanager
from unittest.mock import patch

from worlds.channel_accounts import CHANNELS, rows_of
from worlds.channel_hosts import Hosts
from worlds.channel_members import Nodes, made
from worlds.homely import PASS


class _Nodes(Nodes):
    clients = "client", "web"


class Shop(Hosts):
    clients = _Nodes.clients

    def _made(self, t, n):
        return made(t, n, _Nodes)

    @contextmanager
    def as_web(self):
        """Make the world's own requests with the keys of `web`."""
        self.stop("web")
        web = self.seats["web"].identity
        with patch.object(self.seats["client"], "identity", web), patch.dict(self._senders, clear=True):
            yield


def exported(purse, *options, asks_host=True):
    """Return the rows of the channel wallet's export, after catching up as the guide says."""
    if asks_host:
        purse("channel", "list", *PASS)
    return rows_of(purse.printed("export", *CHANNELS, *options))


def of_kind(rows, *kinds):
    return [row for row in rows if row["kind"] in kinds]
