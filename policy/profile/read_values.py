"""Parsers for condition values: destinations, coins, names, hours, approvers and quantities."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field

from policy.profile.named_wallets import SPELLING, WALLET, NamedWallet
from policy.profile.payee_lists import missing_list
from policy.profile.tree import (
    Fields,
    Node,
    ProfileError,
    Scalar,
    Sequence,
    kind_of,
    nearest,
    need_items,
    need_text,
)
from policy.profile.tree import Mapping as Group
from policy.profile.units import COUNT, Unit
from policy.profile.values import (
    INVOICES,
    MEMO,
    CoinSet,
    DescriptorRange,
    Destinations,
    Hours,
    People,
    Value,
    Words,
)
from policy.profile.windows import Zone
from policy.profile.wording import shown, shown_in_ascii
from taproot import Network, OutPoint, WalletPath, address_in, offer_of

AddressToScript = Callable[[str, Network], bytes]
"""A function that decodes an address of the given network to its script, or raises ValueError."""

FROZEN = "frozen"
"""The name of the list of coins that must not be spent."""

ScriptsOf = Callable[[str, int, int, Network], tuple[bytes, ...]]
"""A function that derives a descriptor's scripts for an inclusive index range, or raises ValueError."""

RESERVED = frozenset({"own", "anyone", "unlimited", FROZEN})
"""Names that a destination list cannot have."""

NAME = re.compile(r"[a-z][a-z0-9_-]{0,31}")
WHO = re.compile(r"[a-z0-9][a-z0-9-]{0,30}")
MAX_RANGE = 1_000
MAX_DESCRIPTORS = 8
"""The maximum number of descriptors in one file. Each takes about 0.1 s to derive, and files may be untrusted."""
PAYEE_FILE = re.compile(r"file:([0-9A-Za-z][0-9A-Za-z._-]{0,63})(?:#([0-9a-f]{64}))?")
"""A reference to a payee file next to the profile, with the optional digest of its content."""
_SCRIPT = re.compile(r"script:((?:[0-9a-f]{2}){1,520})")
_OUTPOINT = re.compile(r"([0-9a-f]{64}):([0-9]{1,9})")
_PATH = re.compile(r"own/([01])/([0-9]{1,9})")
_HOURS = re.compile(r"([01][0-9]|2[0-3]):([0-5][0-9])-([01][0-9]|2[0-3]):([0-5][0-9])|00:00-24:00")


def _missing_payees(digest: bytes) -> frozenset[bytes]:
    return frozenset({missing_list(digest)})


@dataclass(frozen=True, slots=True)
class Readers:
    """Decoders that the caller supplies to the profile parser. Each raises ValueError for invalid input.

    `descriptor(text, first, last, network)` returns a descriptor's scripts for an inclusive index range.
    `payees(digest)` returns the scripts of a payee file. `wallet_id(name)` returns the id with which the profile
    writes a wallet's name elsewhere, or b"".
    """

    address: AddressToScript
    zone: Callable[[str], Zone]
    descriptor: ScriptsOf
    payees: Callable[[bytes], frozenset[bytes]] = _missing_payees
    wallet_id: Callable[[str], bytes] = lambda _name: b""


@dataclass(frozen=True, slots=True)
class Context:
    """The definitions that a policy's rules can refer to: its network, payee lists, coin lists and time zone."""

    network: Network
    readers: Readers
    lists: Mapping[str, Destinations] = field(default_factory=dict)
    coins: Mapping[str, CoinSet] = field(default_factory=dict)
    zone: Zone | None = None


# Plain values.


def read_unit(unit: Unit[int]) -> Callable[[Node, Context], Value]:
    """Return a parser for quantities of `unit`."""

    def read(node: Node, _context: Context) -> Value:
        return unit.read(node)

    return read


def read_name(node: Node) -> str:
    """Parse the name of a profile, rule or list."""
    hint = "use up to 32 lower-case letters, digits, - and _, starting with a letter"
    name = need_text(node, hint)
    if not NAME.fullmatch(name):
        raise ProfileError(node.line, node.path, f"`{shown(name, 40)}` is not a name; {hint}")
    return name


def one_or_more(node: Node, hint: str) -> tuple[Node, ...]:
    """Return the items of a list, or a single value as a tuple of one."""
    return need_items(node, hint) if isinstance(node, Sequence) else (node,)


def read_who(node: Node) -> str:
    """Parse the roster name or role of a client, an approver or a node."""
    hint = "write a name or role from the cluster: lower-case letters, digits and -"
    name = need_text(node, hint)
    if not WHO.fullmatch(name):
        raise ProfileError(node.line, node.path, f"`{shown(name, 40)}` is not a name; {hint}")
    return name


def read_whos(node: Node, _context: Context | None = None) -> Words:
    """Parse one roster name or role, or a list of them."""
    return Words(frozenset(read_who(item) for item in one_or_more(node, "write at least one name")))


def read_leaves(node: Node, _context: Context | None = None) -> Words:
    """Parse the name of a recovery leaf, a list of names, or `none`."""
    if isinstance(node, Scalar) and node.value == "none":
        return Words(frozenset())
    return Words(
        frozenset(read_who(item) for item in one_or_more(node, "write at least one leaf, or `none`"))
    )


def read_words(known: Iterable[str], what: str) -> Callable[[Node, Context], Value]:
    """Return a parser for one or more keywords from `known`. `what` names their kind in errors."""
    words = tuple(known)

    def read(node: Node, _context: Context) -> Value:
        chosen = set()
        for item in one_or_more(node, f"write at least one {what}"):
            word = need_text(item, f"write {what}s out of {', '.join(words)}")
            if word not in words:
                raise ProfileError(
                    item.line, item.path, f"`{shown(word, 40)}` is not a {what}{nearest(word, words)}"
                )
            chosen.add(word)
        return Words(frozenset(chosen))

    return read


def read_hours(node: Node, context: Context) -> Value:
    """Parse a time range such as `09:00-17:00`. The range wraps past midnight if it ends before it starts."""
    hint = "write hours such as `09:00-17:00`"
    text = need_text(node, hint)
    match = _HOURS.fullmatch(text)
    if match is None:
        raise ProfileError(node.line, node.path, f"`{shown(text, 40)}` is not a time range; {hint}")
    need_zone(node, context)
    if match[1] is None:
        return Hours(0, 24 * 60)
    start, end = int(match[1]) * 60 + int(match[2]), int(match[3]) * 60 + int(match[4])
    if start == end:
        raise ProfileError(
            node.line, node.path, "starts and ends at the same time; for the whole day write 00:00-24:00"
        )
    return Hours(start, end)


def need_zone(node: Node, context: Context) -> Zone:
    """Return the profile's time zone, or raise ProfileError at `node` if it has none."""
    if context.zone is None:
        raise ProfileError(
            node.line,
            node.path,
            "needs a time zone; write `zone: Europe/Berlin` (or UTC) at the top of the file",
        )
    return context.zone


def read_people(node: Node, _context: Context | None = None) -> People:
    """Parse the number of approvers per role, such as `{treasurer: 2, security: 1}`."""
    hint = "write roles with counts, such as `{treasurer: 2}`"
    if not isinstance(node, Group) or not node.entries:
        raise ProfileError(node.line, node.path, f"is {kind_of(node)}; {hint}")
    for entry in node.entries:
        if not WHO.fullmatch(entry.key):
            raise ProfileError(
                entry.line, f"{node.path}.{shown(entry.key, 40)}", "is not a valid role name; " + hint
            )
    return People(tuple(sorted((entry.key, COUNT.read(entry.node)) for entry in node.entries)))


# Destinations.


def read_destinations(node: Node, context: Context) -> Destinations:
    """Parse one destination or a list: `own`, `anyone`, `memo`, a list name, an address, a script or a descriptor."""
    items = one_or_more(node, "write at least one destination")
    return union(
        Destinations(frozenset(), anyone=True, words=("anyone",))
        if isinstance(item, Scalar) and item.value == "anyone"
        else read_destination(item, context)
        for item in items
    )


def union(found: Iterable[Destinations]) -> Destinations:
    """Return the union of several destination sets."""
    sets = tuple(found)
    files = frozenset[bytes]().union(*(d.files for d in sets))
    return Destinations(
        _union_scripts([d.scripts for d in sets]),
        any(d.own for d in sets),
        any(d.anyone for d in sets),
        tuple(dict.fromkeys(word for d in sets for word in d.words)),
        files,
        _union_scripts([d.written if d.files else d.scripts for d in sets]) if files else frozenset(),
        any(d.grows for d in sets),
        ranges=tuple(dict.fromkeys(found for d in sets for found in d.ranges)),
        wallets=tuple(dict.fromkeys(wallet for d in sets for wallet in d.wallets)),
    )


def _union_scripts(sets: list[frozenset[bytes]]) -> frozenset[bytes]:
    """Return the union of `sets`. A single non-empty set is returned without copying, as it may be large."""
    non_empty = [scripts for scripts in sets if scripts]
    return non_empty[0] if len(non_empty) == 1 else frozenset().union(*non_empty)


def read_destination(item: Node, context: Context) -> Destinations:
    """Parse a single destination other than `anyone`."""
    if isinstance(item, Group):
        return _descriptor(item, context)
    network, lists = context.network, context.lists
    hint = f"write an address of {network.value}, a list's name, `own`, `anyone`, `memo`, `script:HEX` or a descriptor"
    word = need_text(item, hint)
    if word == "own":
        return Destinations(frozenset(), own=True, words=("own",))
    if word in lists:
        return lists[word]
    if word == "memo":
        return Destinations(frozenset({MEMO}), words=("memo",))
    if word == "invoices":
        return Destinations(frozenset({INVOICES}), words=("invoices",))
    if word.startswith(WALLET):
        return _wallet(item, word, context)
    named = PAYEE_FILE.fullmatch(word)
    if named is not None:
        return _payees(item, named[1], named[2], context)
    raw = _SCRIPT.fullmatch(word)
    if raw is not None:
        return Destinations(frozenset({bytes.fromhex(raw[1])}), words=(shown(word, 60),))
    try:
        script = context.readers.address(word, network)
        name = f"offer:{offer.hex()}" if (offer := offer_of(script)) else shown(address_in(word))
        return Destinations(frozenset({script}), words=(name,))
    except ValueError as error:
        if problem := unsigned_payee(word):
            raise ProfileError(item.line, item.path, problem) from None
        if word.lower().startswith(("node:", "offer:", "lno1")):
            raise ProfileError(item.line, item.path, f"`{shown_in_ascii(word)}`: {error}") from None
        near = f"; known lists: {', '.join(sorted(lists))}" if lists else ""
        raise ProfileError(
            item.line,
            item.path,
            f"`{shown_in_ascii(word)}` is neither an address of {network.value} nor a known list; {hint}{near}",
        ) from None


def unsigned_payee(text: str) -> str:
    """Return why no policy can name `text` if it is a Lightning address or an LNURL, and otherwise ""."""
    if not re.fullmatch(r"(?i)(lightning:)?([^@\s:]+@|lnurl1|lnurlp:)\S+", text.strip()):
        return ""
    return (
        f"`{shown(text, 40)}` is a Lightning address or an LNURL, and members cannot prove which invoices are its "
        "own, so ask the payee for an offer (lno1…)"
    )


def _wallet(item: Node, word: str, context: Context) -> Destinations:
    if (wallet := NamedWallet.read(word)) is None:
        raise ProfileError(item.line, item.path, f"`{shown_in_ascii(word)}` is not a wallet; {SPELLING}")
    if not wallet.has_id:
        wallet = wallet._replace(id=context.readers.wallet_id(wallet.name) or wallet.id)
    return Destinations(frozenset({wallet.placeholder}), words=(wallet.word,), wallets=(wallet,))


def _payees(item: Node, file: str, digest: str | None, context: Context) -> Destinations:
    """Parse `file:NAME#DIGEST`, a reference to a payee file."""
    if digest is None:
        raise ProfileError(
            item.line, item.path, f"names {file} without its digest; `assent policy set` adds it"
        )
    name = bytes.fromhex(digest)
    return Destinations(context.readers.payees(name), words=(file,), files=frozenset({name}))


def _descriptor(item: Node, context: Context) -> Destinations:
    """Parse `{descriptor: "wpkh(xpub.../0/*)#checksum", first: 0, last: 99}` into the scripts of that range."""
    fields = Fields(item, ("descriptor", "first", "last"))
    node = fields.need("descriptor", "write a descriptor with its checksum")
    text = need_text(node, "write a descriptor with its checksum")
    first = _index(fields.need("first", "write the first index, such as `first: 0`"))
    last = _index(fields.need("last", "write the last index, such as `last: 99`"))
    if not first <= last < first + MAX_RANGE:
        raise ProfileError(
            item.line, item.path, f"invalid range; `first` to `last` must cover 1 to {MAX_RANGE:_} indexes"
        )
    try:
        scripts = context.readers.descriptor(text, first, last, context.network)
    except ValueError as error:
        raise ProfileError(
            node.line, node.path, f"is not a valid descriptor ({shown(str(error), 120)}); check it"
        ) from None
    ranges = (DescriptorRange(text, first, tuple(scripts)),)
    return Destinations(frozenset(scripts), words=(f"{shown(text, 24)} {first}-{last}",), ranges=ranges)


def _index(node: Node) -> int:
    value = node.value if isinstance(node, Scalar) else None
    if isinstance(value, bool) or not isinstance(value, int) or not 0 <= value < 2**31:
        raise ProfileError(
            node.line, node.path, f"is {kind_of(node)}; write an index from 0 to 2_147_483_647"
        )
    return value


# Coins.


def read_coins(node: Node, context: Context) -> CoinSet:
    """Parse one coin or a list: a list name, `TXID:INDEX`, or `own/BRANCH/INDEX` for all coins on an address."""
    coin_sets = [_coin(item, context) for item in one_or_more(node, "write at least one coin")]
    return CoinSet(
        frozenset().union(*(coins.outpoints for coins in coin_sets)),
        frozenset().union(*(coins.paths for coins in coin_sets)),
        tuple(dict.fromkeys(word for coins in coin_sets for word in coins.words)),
    )


def _coin(item: Node, context: Context) -> CoinSet:
    hint = "write `TXID:INDEX`, `own/0/5` (all coins on that address), or the name of a list under `coins:`"
    word = need_text(item, hint)
    if word in context.coins:
        return context.coins[word]
    outpoint, path = _OUTPOINT.fullmatch(word), _PATH.fullmatch(word)
    if outpoint is not None and int(outpoint[2]) < 2**32:
        coin = OutPoint(bytes.fromhex(outpoint[1])[::-1], int(outpoint[2]))
        return CoinSet(outpoints=frozenset({coin}), words=(shown(word),))
    if path is not None and int(path[2]) < 2**31:
        return CoinSet(paths=frozenset({WalletPath(int(path[1]), int(path[2]))}), words=(shown(word),))
    raise ProfileError(
        item.line, item.path, f"`{shown(word)}` is not a coin; {hint}{nearest(word, context.coins)}"
    )
