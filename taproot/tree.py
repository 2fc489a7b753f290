"""Builds a wallet's Taproot script tree (BIP 341), giving its merkle root and each leaf's merkle path.

A wallet has up to two subtrees under the root: one with a leaf per MuSig2 signer set, and one with the recovery
leaves. Each subtree is built by halving its list of leaves recursively. If the count is odd, the first half
gets the extra leaf.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from curve import tagged_hash

MAX_DEPTH = 128
"""The maximum leaf depth that BIP 341 allows."""


def folded[T](first: Sequence[T], second: Sequence[T], join: Callable[[T, T], T]) -> T:
    """Reduce leaves to a tree's root with `join`. `first` and `second` form one subtree each; one may be empty."""
    if not first or not second:
        return _halved(first or second, join)
    return join(_halved(first, join), _halved(second, join))


def _halved[T](leaves: Sequence[T], join: Callable[[T, T], T]) -> T:
    if len(leaves) == 1:
        return leaves[0]
    middle = (len(leaves) + 1) // 2
    return join(_halved(leaves[:middle], join), _halved(leaves[middle:], join))


def branch_hash(left: bytes, right: bytes) -> bytes:
    """Return the TapBranch hash (BIP 341) of two child hashes, sorted lexicographically."""
    return tagged_hash("TapBranch", min(left, right), max(left, right))


_Node = tuple[bytes, tuple[bytes, ...]]  # a hash, and the leaves below it


def _nodes(leaves: Sequence[bytes]) -> list[_Node]:
    return [(leaf, (leaf,)) for leaf in leaves]


class ScriptTree:
    """A script tree: its merkle root (32 bytes) and each leaf's merkle path."""

    __slots__ = ("_paths", "root")

    def __init__(self, first: Sequence[bytes], second: Sequence[bytes] = ()) -> None:
        """Build the tree from leaf hashes: `first` for the MuSig2 signer sets, and `second` for the recovery leaves."""
        self._paths: dict[bytes, list[bytes]] = {leaf: [] for leaf in (*first, *second)}
        self.root = folded(_nodes(first), _nodes(second), self._join)[0]

    def _join(self, left: _Node, right: _Node) -> _Node:
        for leaf in left[1]:
            self._paths[leaf].append(right[0])
        for leaf in right[1]:
            self._paths[leaf].append(left[0])
        return branch_hash(left[0], right[0]), left[1] + right[1]

    def path(self, leaf: bytes) -> bytes:
        """Return the merkle path of a leaf hash: the concatenated 32-byte sibling hashes from leaf to root."""
        return b"".join(self._paths[leaf])


def root_of(leaf: bytes, path: bytes) -> bytes:
    """Return the merkle root computed from a leaf hash and its merkle path."""
    for start in range(0, len(path), 32):
        leaf = branch_hash(leaf, path[start : start + 32])
    return leaf
