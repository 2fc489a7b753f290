"""Streams the CSV of the books. Each export has a thread of its own, which holds its transaction."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Generator, Iterator
from itertools import islice

from assent._client.books.export import csv_lines
from assent._client.syncing.state import SyncedWallet
from assent.events import Progress
from assent.http.threads import busy
from assent.http.wallets import WalletThread
from cluster.io.storage.datadir import DataDir
from cluster.protocol.records.client.tokens import TokenRecord

__all__ = ["Exporter"]

_MOST_EXPORTS = 2
_LINES_PER_CHUNK = 200


class Exporter:
    """Runs a limited number of exports at a time."""

    def __init__(self, progress: Progress, datadir: DataDir, most_queued: int) -> None:
        self.threads = [WalletThread(progress, datadir, "export", most_queued) for _ in range(_MOST_EXPORTS)]
        self._free = list(self.threads)

    async def stream(self, name: str, token: TokenRecord) -> AsyncGenerator[bytes]:
        """Yield the CSV of the wallet `name` in chunks. Fail with `service-busy` if no thread is free."""
        if not self._free:
            raise busy()
        wallets, started = self._free.pop(), list[Generator[str]]()

        def start(wallet: SyncedWallet) -> bytes:
            started.append(csv_lines(wallet))
            return _chunk(started[0])

        def end() -> None:
            for lines in started:
                lines.close()

        try:
            chunk = await wallets.run(name, token, start)
            while chunk:
                yield chunk
                chunk = await wallets.thread.run(lambda: _chunk(started[0]))
        finally:
            wallets.thread.clean_up(end)  # only that thread may end the export's transaction
            self._free.append(wallets)


def _chunk(lines: Iterator[str]) -> bytes:
    return "".join(islice(lines, _LINES_PER_CHUNK)).encode()
