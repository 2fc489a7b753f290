"""Records which blocks were scanned for which scripts, and by which server.

`scan` has one row. Every script is scanned up to `height`. A rescan lowers `height` and leaves `reached`, the newest
block ever scanned. Up to `partial_to` it is needed only for the scripts from each branch's `partial_from` on.
`scan_start` holds the height from which the scripts from index `place` on were scanned. The scripts below a branch's
`covered` were watched before they were handed out, or were scanned from the wallet's creation.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from cluster.io.walletdb.sqlite_file import SqliteFile
from taproot.wallet import BRANCHES

ALL_SCRIPTS = (0, 0)


@dataclass(frozen=True, slots=True)
class ScanState:
    """The row of the table `scan`. `restarts` lets a running scan notice that another process lowered `height`.

    `requested_from` is the first block of an unfinished rescan that the user asked for.
    """

    server: str
    height: int
    reached: int
    partial_to: int
    restarts: int
    requested_from: int | None


class Scans:
    """The progress of a wallet's scans. Call the methods that change it inside `writing`."""

    def __init__(self, database: SqliteFile) -> None:
        self._rows = database.rows

    @property
    def state(self) -> ScanState:
        """How far the scan is."""
        return ScanState(
            *self._rows("SELECT server, height, reached, partial_to, restarts, requested_from FROM scan")[0]
        )

    def missing_scripts(self) -> tuple[int, ...]:
        """Return the first index of each branch for which the next block must be scanned."""
        state = self.state
        if state.height >= state.partial_to:
            return ALL_SCRIPTS
        return tuple(index for (index,) in self._rows("SELECT partial_from FROM scan_branch ORDER BY branch"))

    def start_of(self, branch: int, index: int) -> int:
        """Return the height from which a watched script was scanned, or will be by a pending rescan."""
        query = "SELECT height FROM scan_start WHERE branch = ? AND place <= ? ORDER BY place DESC LIMIT 1"
        return next((int(height) for (height,) in self._rows(query, branch, index)), 0)

    def note_start(self, branch: int, index: int, height: int) -> None:
        """Record that the scripts from `index` on are new, and are scanned from block `height`."""
        self._rows("REPLACE INTO scan_start VALUES (?, ?, ?)", branch, index, height)

    def advance(self, height: int) -> None:
        """Record that all scripts are scanned up to block `height`."""
        self._rows("UPDATE scan SET height = max(height, ?1), reached = max(reached, ?1)", height)

    def skip_to(self, first: int) -> None:
        """Have a new wallet's first scan start at block `first`."""
        self._rows("UPDATE scan SET height = ?", first - 1)

    def use_server(self, server: str) -> None:
        """Record the server that scans from now on."""
        self._rows("UPDATE scan SET server = ?", server)

    def note_request(self, first: int | None) -> None:
        """Record that the user asked for a rescan from block `first`, or with None that it has finished."""
        self._rows("UPDATE scan SET requested_from = ?", first)

    def cut_to(self, height: int) -> None:
        """Record that the blocks above `height` have left the chain."""
        self.restart(height + 1)
        self._rows("UPDATE scan SET reached = min(reached, ?)", height)

    def restart(self, first: int) -> None:
        """Have all scripts scanned again from block `first`."""
        self._rows(
            "UPDATE scan SET height = min(height, ?1), partial_to = min(partial_to, ?1), restarts = restarts + 1",
            first - 1,
        )

    def restart_all(self, first: int) -> None:
        """Like `restart`, and record that the scan of no script starts later than block `first`."""
        self.restart(first)
        self._rows("UPDATE scan_start SET height = ?1 WHERE height > ?1", first)

    def recheck_handed_out(self) -> None:
        """Have the next sync scan from the wallet's creation for every handed-out script that started later."""
        self._rows("UPDATE scan_branch SET covered = 0")

    def cover(self, used: Sequence[int], gap_limit: int, watched: Sequence[int], first: int) -> None:
        """Schedule a scan from block `first` for scripts that may have been handed out before they were watched."""
        starts = list(watched)
        for branch, covered in self._rows("SELECT branch, covered FROM scan_branch"):
            if used[branch] > covered:
                late = self._first_late(branch, covered, first)
                starts[branch] = late if late is not None and late < used[branch] else watched[branch]
        self._restart_scripts(starts, watched, first)
        for branch in BRANCHES:
            query = "UPDATE scan_branch SET covered = ?1 WHERE branch = ?2 AND covered < ?1"
            self._rows(query, used[branch] + gap_limit, branch)

    def _first_late(self, branch: int, index: int, first: int) -> int | None:
        """Return the lowest index from `index` on whose scan started after block `first`, or None."""
        if self.start_of(branch, index) > first:
            return index
        query = "SELECT min(place) FROM scan_start WHERE branch = ? AND place > ? AND height > ?"
        late: int | None = self._rows(query, branch, index, first)[0][0]
        return late

    def _restart_scripts(self, starts: Sequence[int], watched: Sequence[int], first: int) -> None:
        """Have the scripts from index `starts[branch]` on scanned again from block `first`."""
        if list(starts) == list(watched):
            return
        state = self.state
        pending = self.missing_scripts() if state.height < state.partial_to else starts
        for branch, start in enumerate(starts):
            query = "UPDATE scan_branch SET partial_from = ? WHERE branch = ?"
            self._rows(query, min(start, pending[branch]), branch)
            self._rows("DELETE FROM scan_start WHERE branch = ? AND place >= ?", branch, start)
            self.note_start(branch, start, first)
        self.restart(first)
        self._rows("UPDATE scan SET partial_to = ?", max(state.partial_to, state.height))
