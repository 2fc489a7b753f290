"""The watch-only wallet: its addresses, its script leaves, and lookup of its own scripts.

Every key is a BIP 32 extended key with unhardened children: a FROST key, a MuSig2 aggregate (BIP 328), or a
single participant's key. Each output is `tr(KEY/<0;1>/*)`, with an empty tree (BIP 86) or the wallet's
registered leaves. Only public data is used, so any watch-only wallet derives the same addresses.
"""

from collections import OrderedDict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from msgspec import Struct

from curve import Point, Tweak, TweakContext, tagged_hash, tweaked_key
from taproot.checksum import with_checksum
from taproot.keys import ExtendedKey, WalletKey
from taproot.leaves import LEAF_VERSION, Leaf, LeafChild
from taproot.scripts import script_to_address
from taproot.search import Search
from taproot.spend import Network, TapLeaf, WalletPath
from taproot.tree import ScriptTree, folded

RECEIVE = 0
CHANGE = 1
BRANCHES = (RECEIVE, CHANGE)
DEFAULT_GAP_LIMIT = 1000
"""The number of addresses searched beyond the next unused one. Matches Bitcoin Core's default descriptor range."""

OWN_INDEXES = DEFAULT_GAP_LIMIT
"""A signer counts an output as the wallet's own only below this index, on either branch.

Every scan covers these addresses, even one that starts from the seed phrases. The bound is fixed, because a requester
can move any range that follows the indexes in use, by having spends of invented coins signed.
"""

MOST_SEARCHED = 5_000
"""The maximum number of distant addresses per branch searched for a script without derivation fields, newest first.

Each spend can advance the search by a whole gap limit, and the requester chooses by how much. Without this
bound, memory use and start-up time could grow by a thousand addresses per spend.
"""

_HARDENED = 1 << 31
_MAX_CACHED_CHILDREN = 4_096  # the gap of both branches, and the largest transaction
_MAX_CACHED_LEAF_KEYS = 8_192


def tap_tweak(internal_key: Point, merkle_root: bytes = b"") -> Tweak:
    """Return the x-only tweak from an internal key to its output key (BIP 341, `taproot_tweak_pubkey`).

    Args:
        merkle_root: 32 bytes, or empty if there are no script leaves.
    """
    return Tweak(tagged_hash("TapTweak", internal_key.xonly(), merkle_root), is_xonly=True)


def output_script(output_key: bytes) -> bytes:
    """Return the P2TR script for an x-only output key (32 bytes)."""
    return b"\x51\x20" + output_key


class Child(Struct, frozen=True):
    """The derived keys of one wallet address. Both keys are x-only, and `parity` is 1 if the output key's y is
    odd.

    `tweaks` lead from the wallet's key to the output key: BIP 32 branch, BIP 32 index, then the TapTweak.
    `merkle_root` is empty if the wallet has no script leaves.
    """

    path: WalletPath
    internal_key: bytes
    output_key: bytes
    tweaks: tuple[Tweak, ...]
    merkle_root: bytes = b""
    parity: int = 0

    @property
    def script(self) -> bytes:
        """The output script (34 bytes)."""
        return output_script(self.output_key)


class _Derived:
    """A bounded cache of one wallet's derived addresses and leaves, filled on demand."""

    def __init__(self, key: WalletKey, quorum: tuple[Leaf, ...], recovery: tuple[Leaf, ...]) -> None:
        self._key = key
        self._leaves = (quorum, recovery)
        self.keys = (key, *(key for leaf in quorum + recovery for key in leaf.keys))
        self.origins = _origins(self.keys)
        self.point = key.key.point
        self._children: dict[WalletPath, Child] = {}
        self._trees: OrderedDict[WalletPath, dict[str, TapLeaf]] = OrderedDict()
        self.use_cache({})

    def child(self, path: WalletPath) -> Child:
        """Return the address at `path`, deriving it unless it is cached."""
        known = self._children.get(path)
        if known is None:
            if len(self._children) >= _MAX_CACHED_CHILDREN:
                self._children.clear()  # PSBTs may name any path; memory must not grow with them
            known = self._children[path] = self._derive(path)
        return known

    def _derive(self, path: WalletPath) -> Child:
        child_point, tweaks = self._key.child(path)
        tree = self._tree(self._leaf_children(path))
        root = b"" if tree is None else tree.root
        taproot = tap_tweak(child_point, root)
        # Tweak the child directly. `signing_tasks` applies all tweaks to the wallet key and compares the
        # results.
        output = TweakContext.start(child_point).apply(taproot).Q
        parity = 0 if output.has_even_y() else 1
        return Child(path, child_point.xonly(), output.xonly(), (*tweaks, taproot), root, parity)

    def _leaf_children(self, path: WalletPath) -> list[LeafChild]:
        return [leaf.at(path) for leaves in self._leaves for leaf in leaves]

    def _tree(self, children: list[LeafChild]) -> ScriptTree | None:
        """Return the script tree of one address's leaves, or None if there are no leaves."""
        quorum, hashes = len(self._leaves[0]), [child.hash for child in children]
        return ScriptTree(hashes[:quorum], hashes[quorum:]) if children else None

    def leaves(self, path: WalletPath) -> dict[str, TapLeaf]:
        """Return the leaves at `path` with their control blocks, by name. Recent results are cached."""
        known = self._trees.get(path)
        if known is None:
            while len(self._trees) * len(self.keys) > _MAX_CACHED_LEAF_KEYS:
                self._trees.popitem(last=False)
            known = self._trees[path] = self._tap_leaves(path)
        return known

    def _tap_leaves(self, path: WalletPath) -> dict[str, TapLeaf]:
        child, leaf_children = self.child(path), self._leaf_children(path)
        tree, by_name = self._tree(leaf_children), {}
        control_prefix = bytes([LEAF_VERSION | child.parity]) + child.internal_key
        for leaf_child in leaf_children:
            assert tree is not None  # there is a leaf
            keys = tuple(point.xonly() for point in leaf_child.points)
            control = control_prefix + tree.path(leaf_child.hash)
            by_name[leaf_child.leaf.name] = TapLeaf(
                leaf_child.hash, leaf_child.script, control, keys, leaf_child.leaf.needed
            )
        return by_name

    def find(self, script: bytes, spans: Sequence[range], *, is_distant: bool) -> WalletPath | None:
        """Return the path of `script` if it lies in `spans`, which has the index range of each branch."""
        if len(script) != 34 or script[:2] != b"\x51\x20":
            return None
        path = (self.distant if is_distant else self.own).find(script, spans)
        if path is not None and self._cached and self.child(path).script != script:
            self.use_cache({})  # the cache is corrupt
            return self.find(script, spans, is_distant=is_distant)
        return path

    def use_cache(self, scripts: Mapping[tuple[int, int], bytes]) -> None:
        """Restart address searches, taking scripts from the precomputed {(branch, index): script} where possible."""
        self._cached = scripts
        self.own = Search(self._script_at)
        self.distant = Search(self._script_at)

    def _script_at(self, path: WalletPath) -> bytes:
        return self._cached.get((path.branch, path.index)) or self.child(path).script


def _origins(
    keys: tuple[WalletKey, ...],
) -> dict[bytes, list[tuple[tuple[int, ...], WalletKey | ExtendedKey]]]:
    by_fingerprint: dict[bytes, list[tuple[tuple[int, ...], WalletKey | ExtendedKey]]] = {}
    for key in keys:
        known: tuple[WalletKey | ExtendedKey, ...] = (key, *key.participants)
        for candidate in known:
            fingerprint, path = candidate.key.origin if isinstance(candidate, WalletKey) else candidate.origin
            entry = (path, candidate)
            entries = by_fingerprint.setdefault(fingerprint, [])
            if entry not in entries:
                entries.append(entry)
    return by_fingerprint


@dataclass(frozen=True, slots=True)
class PublicWallet:
    """A watch-only wallet: derives addresses, scripts and the descriptor, and recognises its own scripts.

    Args:
        key: the key-path key.
        quorum_leaves: in a quorum tree, one leaf for each additional quorum. Used for normal spends.
        recovery_leaves: additional named spending paths.
        gap_limit: the number of addresses searched beyond the next unused one, on each branch.

    Raises:
        ValueError: two leaves share a name or a script, or the gap limit is below 1.
    """

    network: Network
    key: WalletKey
    quorum_leaves: tuple[Leaf, ...] = ()
    recovery_leaves: tuple[Leaf, ...] = ()
    gap_limit: int = DEFAULT_GAP_LIMIT
    _derived: _Derived = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        if not 0 < self.gap_limit < _HARDENED:
            raise ValueError("the gap limit must be at least 1")
        leaves, first = self.leaves, WalletPath(RECEIVE, 0)
        if len({leaf.name for leaf in leaves}) != len(leaves):
            raise ValueError("two leaves of the wallet have the same name")
        if len({leaf.at(first).script for leaf in leaves}) != len(leaves):
            raise ValueError("a wallet has the same leaf twice")
        derived = _Derived(self.key, self.quorum_leaves, self.recovery_leaves)
        object.__setattr__(self, "_derived", derived)

    @classmethod
    def of_key(
        cls, network: Network, public_key: bytes, chain_code: bytes, gap_limit: int = DEFAULT_GAP_LIMIT
    ) -> "PublicWallet":
        """Return a wallet with a single key and no script leaves.

        Args:
            public_key: 33 bytes compressed.
            chain_code: 32 bytes.

        Raises:
            ValueError: the key is not on the curve, the chain code is not 32 bytes, or the gap limit is below
            1.
        """
        return cls(network, WalletKey(ExtendedKey(public_key, chain_code)), gap_limit=gap_limit)

    @property
    def leaves(self) -> tuple[Leaf, ...]:
        """All registered leaves: the quorum leaves, then the recovery leaves."""
        return self.quorum_leaves + self.recovery_leaves

    @property
    def keys(self) -> tuple[WalletKey, ...]:
        """All key expressions: the key-path key, then the keys of each leaf in order."""
        return self._derived.keys

    @property
    def origins(self) -> Mapping[bytes, Sequence[tuple[tuple[int, ...], WalletKey | ExtendedKey]]]:
        """A lookup from master fingerprint to (origin path, key), used to match a PSBT's derivation fields.

        A `WalletKey` entry has a child key for each address. An `ExtendedKey` entry is a MuSig2 participant's
        key, which is the same for every address.
        """
        return self._derived.origins

    def recovery(self, name: str) -> Leaf:
        """Return the recovery leaf called `name`. Raise KeyError if there is none."""
        return {leaf.name: leaf for leaf in self.recovery_leaves}[name]

    def leaf_at(self, path: WalletPath, leaf: Leaf) -> TapLeaf:
        """Return `leaf` derived at `path`, with its control block. Raise ValueError if it is not registered."""
        if leaf not in self.leaves:
            raise ValueError("the wallet has no such leaf")
        return self._derived.leaves(path)[leaf.name]

    def leaves_at(self, path: WalletPath) -> tuple[TapLeaf, ...]:
        """Return all leaves derived at `path`, in order."""
        return tuple(self._derived.leaves(path).values())

    def child(self, path: WalletPath) -> Child:
        """Return the keys and tweaks of the address at `path`. Raise ValueError if the path is out of range."""
        if path.branch not in BRANCHES or not 0 <= path.index < _HARDENED:
            raise ValueError(f"the wallet has no path {path}: branch 0 or 1, index below 2^31")
        return self._derived.child(path)

    def output_key(self, path: WalletPath) -> bytes:
        """Return the x-only output key (32 bytes) at `path`."""
        return self.child(path).output_key

    def internal_key(self, path: WalletPath) -> bytes:
        """Return the x-only internal key (32 bytes) at `path`, as used in BIP 371 fields."""
        return self.child(path).internal_key

    def script(self, path: WalletPath) -> bytes:
        """Return the output script (34 bytes) at `path`."""
        return self.child(path).script

    def tweaks(self, path: WalletPath) -> tuple[Tweak, ...]:
        """Return the tweaks that turn the wallet key into the output key at `path`."""
        return self.child(path).tweaks

    def tweaked(self, path: WalletPath) -> TweakContext:
        """Return the output key of the address at `path`, with the accumulated tweak state that signing needs."""
        return tweaked_key(self._derived.point, self.tweaks(path))

    def address(self, path: WalletPath) -> str:
        """Return the bech32m address at `path`."""
        address = script_to_address(self.script(path), self.network)
        assert address is not None
        return address

    def gap_end(self, branch: int, *, next_receive: int = 0, next_change: int = 0) -> int:
        """Return the first index of `branch` that is beyond the gap limit."""
        return (next_change if branch == CHANGE else next_receive) + self.gap_limit

    @property
    def own_indexes(self) -> range:
        """The indexes, on either branch, at which an output counts as the wallet's own. See `OWN_INDEXES`."""
        return range(min(OWN_INDEXES, self.gap_limit))

    def find_own(self, script: bytes) -> WalletPath | None:
        """Return the derivation path of `script` if an output to it counts as the wallet's own, else None."""
        return self._derived.find(script, [self.own_indexes] * len(BRANCHES), is_distant=False)

    def find(self, script: bytes, *, next_receive: int = 0, next_change: int = 0) -> WalletPath | None:
        """Return the derivation path of `script` if it is at one of `own_indexes` or in the distant range, else None.

        On each branch that range ends `gap_limit` past the next unused index (`next_receive`, `next_change`), which
        must never decrease. It reaches back `MOST_SEARCHED` addresses, or `gap_limit` if that is larger.
        A requester can move it, so use `find_own` to decide whether coins stay in the wallet.
        """
        spans = self._distant_spans(next_receive, next_change)
        return self.find_own(script) or self._derived.find(script, spans, is_distant=True)

    def use_cached_scripts(self, scripts: Mapping[tuple[int, int], bytes]) -> None:
        """Give `find` precomputed scripts, by (branch, index), so that it need not derive every address it searches.

        `find` still derives any script that it reports, so a wrong cache cannot make a foreign script look like
        ours. A wrong cache can hide a wallet script that has no derivation path in the PSBT, so a signer must
        not use a cache.
        """
        self._derived.use_cache(scripts)

    def locate(self, scripts: Iterable[bytes], end: int) -> dict[bytes, WalletPath]:
        """Return the paths of those `scripts` that are among the first `end` addresses of either branch."""
        missing, paths = set(scripts), dict[bytes, WalletPath]()
        for path in (WalletPath(branch, index) for index in range(end) for branch in BRANCHES):
            if not missing:
                break
            script = self.script(path)
            if script in missing:
                missing.discard(script)
                paths[script] = path
        return paths

    def look_ahead(self, count: int, *, next_receive: int = 0, next_change: int = 0) -> bool:
        """Precompute about `count` of the addresses that `find` searches. Return True if more remain.

        This makes the next call to `find` faster and does not change its result.
        """
        if self._derived.own.look_ahead([self.own_indexes] * len(BRANCHES), count):
            return True
        return self._derived.distant.look_ahead(self._distant_spans(next_receive, next_change), count)

    def _distant_spans(self, next_receive: int, next_change: int) -> tuple[range, ...]:
        ends = [
            self.gap_end(branch, next_receive=next_receive, next_change=next_change) for branch in BRANCHES
        ]
        most = max(MOST_SEARCHED, self.gap_limit)
        return tuple(range(max(self.own_indexes.stop, end - most), end) for end in ends)

    def merkle_root(self, path: WalletPath) -> bytes:
        """Return the merkle root (32 bytes) at `path`, or empty bytes if there are no leaves."""
        return self.child(path).merkle_root

    @property
    def fingerprint(self) -> bytes:
        """The BIP 32 fingerprint (4 bytes) of the key-path key, as used in derivation fields."""
        return self.key.key.fingerprint

    @property
    def xpub(self) -> str:
        """The xpub from which the Taproot internal keys are derived. For MuSig2 it is the synthetic xpub of BIP 328."""
        return self.key.key.xpub(self.network)

    def descriptor(self, *, origin: bool = True, checksum: bool = True, branch: int | None = None) -> str:
        """Return the output descriptor (BIP 386, 390) that Bitcoin Core and Sparrow import to watch the wallet.

        Args:
            origin: include key origins, so that PSBTs created from the descriptor identify this wallet.
            checksum: append the BIP 380 checksum.
            branch: write only this branch, for software that does not support `<0;1>` (BIP 389).
        """
        key = self.key.expression(self.network, origin=origin, branch=branch)
        groups = [
            [leaf.miniscript(self.network, origin=origin, branch=branch) for leaf in leaves]
            for leaves in (self.quorum_leaves, self.recovery_leaves)
        ]
        tree = (
            "," + folded(groups[0], groups[1], lambda left, right: f"{{{left},{right}}}")
            if self.leaves
            else ""
        )
        text = f"tr({key}{tree})"
        return _checksummed(text) if checksum else text


@lru_cache(maxsize=64)
def _checksummed(text: str) -> str:
    """Return the descriptor `text` with its BIP 380 checksum. Cached, because computing it takes milliseconds."""
    return with_checksum(text)


def wallet_chain_code(thresh_pk: bytes, transcript: bytes) -> bytes:
    """Return the wallet's chain code (32 bytes), which commits to the key and the key generation transcript.

    Args:
        thresh_pk: exactly 33 bytes, so that the concatenation with the transcript is unambiguous.
        transcript: the ChillDKG transcript bytes.

    Raises:
        ValueError: `thresh_pk` is not 33 bytes.
    """
    if len(thresh_pk) != 33:
        raise ValueError("a threshold public key must be 33 bytes")
    return tagged_hash("assent/chain-code", thresh_pk, transcript)
