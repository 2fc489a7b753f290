"""Finds the derivation path of a script, by deriving ranges of a wallet's addresses once and remembering them."""

from collections import deque
from collections.abc import Callable, Sequence

from taproot.spend import WalletPath


class Search:
    """The scripts of one range of indexes on each branch, derived on demand. A range must never move back."""

    def __init__(self, script_at: Callable[[WalletPath], bytes]) -> None:
        self._script_at = script_at
        self._paths: dict[bytes, WalletPath] = {}
        self._searched = (deque[bytes](), deque[bytes]())
        self._next = [0, 0]

    def find(self, script: bytes, spans: Sequence[range]) -> WalletPath | None:
        """Return the path of `script` if it lies in `spans`, which has the range of each branch."""
        self._forget_before(spans)
        path = self._paths.get(script)
        for branch, span in enumerate(spans):
            while path is None and self._next[branch] < span.stop:
                self._extend(branch)
                path = self._paths.get(script)
        return path if path is not None and path.index in spans[path.branch] else None

    def look_ahead(self, spans: Sequence[range], count: int) -> bool:
        """Derive up to `count` of the addresses that `find` would search. Return True if more remain."""
        self._forget_before(spans)
        for branch, span in enumerate(spans):
            while self._next[branch] < span.stop:
                if not count:
                    return True
                self._extend(branch)
                count -= 1
        return False

    def _forget_before(self, spans: Sequence[range]) -> None:
        for branch, span in enumerate(spans):
            searched = self._searched[branch]
            while searched and self._next[branch] - len(searched) < span.start:
                self._paths.pop(searched.popleft(), None)  # a damaged cache may repeat a script
            self._next[branch] = max(self._next[branch], span.start)

    def _extend(self, branch: int) -> None:
        path = WalletPath(branch, self._next[branch])
        script = self._script_at(path)
        self._paths[script] = path
        self._searched[branch].append(script)
        self._next[branch] += 1
