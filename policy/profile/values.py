"""The value types of conditions, and the canonical encoding behind a profile's digest.

Every value is an integer or has a `plain` method that returns nested tuples. Only that form enters the digest,
so labels kept for messages do not affect it.
"""

from __future__ import annotations

from dataclasses import dataclass, field, replace

from policy.profile.named_wallets import NamedWallet, WalletHas, wallet_of
from policy.profile.payee_lists import missing_list
from policy.profile.windows import Velocity
from taproot import OutPoint, SpendInput, SpendOutput, WalletPath
from taproot.spend import NODE, is_lightning_payee, node_of, offer_of

Plain = None | int | str | bytes | tuple["Plain", ...]


MEMO = b"\x6a" + bytes(520)
"""A placeholder for any zero-value data output. It is longer than any script that a profile can name."""
INVOICES = NODE + bytes(520)
"""A placeholder script for any output proven to pay a Lightning invoice. No profile can name a script this long."""


@dataclass(frozen=True, slots=True)
class DescriptorRange:
    """A descriptor as a policy writes it, with its scripts from the index `first` on."""

    descriptor: str
    first: int
    scripts: tuple[bytes, ...] = field(hash=False)


@dataclass(frozen=True, slots=True)
class Destinations:
    """The set of payees that a policy rule names. `own` adds this wallet, and `anyone` adds every address.

    `scripts` has all named payees, including those from payee files. `files` has those files' digests; if there
    are any, `written` has the payees named directly. `words` is the policy's own spelling, for messages only.
    `grows` is True if they include the list of `change.payees`, to which proposals add payees.
    """

    scripts: frozenset[bytes]
    own: bool = False
    anyone: bool = False
    words: tuple[str, ...] = field(default=(), compare=False)
    files: frozenset[bytes] = frozenset()
    written: frozenset[bytes] = frozenset()
    grows: bool = False
    ranges: tuple[DescriptorRange, ...] = field(default=(), compare=False, kw_only=True)
    """The descriptors among the payees, for consent screens only."""
    wallets: tuple[NamedWallet, ...] = field(default=(), compare=False, kw_only=True)
    """The wallets whose placeholders are in `scripts`."""

    @property
    def missing(self) -> frozenset[bytes]:
        """The digests of the payee files that were unavailable at parse time."""
        return frozenset(digest for digest in self.files if missing_list(digest) in self.scripts)

    def holds(self, output: SpendOutput) -> bool:
        """Return True if `output` pays one of these destinations. It does not look into `wallets`."""
        if output.path is not None and self.own:
            return True
        if output.swap is not None or is_lightning_payee(output.script_pubkey):
            return self.anyone or output.payee in self.scripts or INVOICES in self.scripts
        if self.has_script(output.script_pubkey) or self.is_memo(output):
            return True
        return self.anyone and output.address is not None

    def has_script(self, script: bytes) -> bool:
        """Return True if `script` is named. An output that copies a wallet's placeholder does not pay that wallet."""
        return script in self.scripts and wallet_of(script) is None

    def in_wallet(self, output: SpendOutput, wallet_has: WalletHas) -> bool | None:
        """Return whether `output` pays one of `wallets`, or None if that cannot be decided."""
        if not self.wallets or output.script_type != "p2tr" or output.address is None or output.swap:
            return False
        answers = {wallet_has(wallet.id, output.script_pubkey) for wallet in self.wallets}
        return True if True in answers else None if None in answers else False

    def is_memo(self, output: SpendOutput) -> bool:
        """Return True if `output` is a zero-value OP_RETURN that is allowed by the keyword `memo`, not by its
        script.
        """
        return MEMO in self.scripts and output.script_pubkey not in self.scripts and carries_only_data(output)

    def within(self, other: Destinations) -> bool:
        """Return True if these destinations are provably a subset of `other`."""
        return (
            (other.own or other.anyone or not self.own)
            and (other.anyone or not self.anyone)
            and (other.grows or other.anyone or not self.grows)
            and (
                self.scripts <= other.scripts or all(map(other._takes_unnamed, self.scripts - other.scripts))
            )
        )

    def shared_with(self, other: Destinations) -> Destinations:
        """Return these destinations without payees that `other` provably lacks, or can get only by growing."""
        if other.anyone or other.missing or any(map(is_lightning, other.scripts)):
            return self
        lost = {it for it in self.scripts - other.scripts if _has_address(it) or is_lightning_payee(it)}
        # An address that `other` does not name may still belong to one of its wallets.
        wallets = {wallet.placeholder for wallet in other.wallets if lost}
        return replace(self, scripts=self.scripts - lost | wallets, grows=self.grows or other.grows)

    def _takes_unnamed(self, payee: bytes) -> bool:
        if is_lightning(payee):
            return self.anyone or INVOICES in self.scripts
        return self.anyone and (_has_address(payee) or wallet_of(payee) is not None)

    def is_apart_from(self, other: Destinations) -> bool:
        """Return True if these destinations and `other` are provably disjoint."""
        if self.anyone or other.anyone or self.grows or other.grows or (self.own and other.own):
            return False
        if self.missing or other.missing:
            return False
        if (self.wallets and other.scripts) or (other.wallets and self.scripts):
            return False  # a profile does not say which addresses a wallet has
        return self.scripts.isdisjoint(other.scripts) and not any(
            (INVOICES in first.scripts and any(map(is_lightning_payee, second.scripts)))
            # Any node may turn out to sign an offer's invoices.
            or (any(map(offer_of, first.scripts)) and any(map(node_of, second.scripts)))
            for first, second in ((self, other), (other, self))
        )

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        payees = (self.written, self.files) if self.files else (self.scripts,)
        extra = ("grows",) if self.grows else ()  # omitted if unset, to keep older digests
        return (int(self.own), int(self.anyone), *(tuple(sorted(each)) for each in payees), *extra)


def is_lightning(payee: bytes) -> bool:
    """Return True if `payee` is a Lightning node, an offer or the placeholder for all invoices."""
    return payee == INVOICES or is_lightning_payee(payee)


def carries_only_data(output: SpendOutput) -> bool:
    """Return True if `output` is an OP_RETURN output of zero value."""
    return output.script_type == "nulldata" and output.amount_sats == 0


def _has_address(script: bytes) -> bool:
    """Return True if `script` is P2WPKH, P2WSH, P2TR, P2PKH or P2SH, and so certainly has an address."""
    return (
        (len(script) == 22 and script[:2] == b"\x00\x14")
        or (len(script) == 34 and script[:2] in {b"\x00\x20", b"\x51\x20"})
        or (len(script) == 25 and script[:3] == b"\x76\xa9\x14" and script[23:] == b"\x88\xac")
        or (len(script) == 23 and script[:2] == b"\xa9\x14" and script[22:] == b"\x87")
    )


@dataclass(frozen=True, slots=True)
class Words:
    """A set of names: script types, clients, roles, days."""

    words: frozenset[str]

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return tuple(sorted(self.words))

    def __str__(self) -> str:
        return ", ".join(sorted(self.words))


@dataclass(frozen=True, slots=True)
class CoinSet:
    """A set of coins, selected by outpoint or by derivation path. `words` is used only in messages."""

    outpoints: frozenset[OutPoint] = frozenset()
    paths: frozenset[WalletPath] = frozenset()
    words: tuple[str, ...] = field(default=(), compare=False)

    def holds(self, coin: SpendInput) -> bool:
        """Return True if `coin` is in this set."""
        return coin.outpoint in self.outpoints or (coin.path is not None and coin.path in self.paths)

    def within(self, other: CoinSet) -> bool:
        """Return True if this set is a subset of `other`."""
        return self.outpoints <= other.outpoints and self.paths <= other.paths

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return (
            tuple(sorted(coin.txid + coin.vout.to_bytes(4, "big") for coin in self.outpoints)),
            tuple((path.branch, path.index) for path in sorted(self.paths)),
        )


@dataclass(frozen=True, slots=True)
class Hours:
    """The minutes of the day from `start` up to, but excluding, `end`. Wraps past midnight if `end <= start`."""

    start: int
    end: int

    def holds(self, minute: int) -> bool:
        """Return True if this minute of the day is in the range."""
        if self.start < self.end:
            return self.start <= minute < self.end
        return minute >= self.start or minute < self.end

    def within(self, other: Hours) -> bool:
        """Return True if this range lies within `other`."""
        return all(other.holds(minute) for minute in range(24 * 60) if self.holds(minute))

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return (self.start, self.end)

    def __str__(self) -> str:
        return "-".join(f"{minute // 60:02}:{minute % 60:02}" for minute in (self.start, self.end))


@dataclass(frozen=True, slots=True)
class People:
    """The number of approvals required from each role."""

    groups: tuple[tuple[str, int], ...]

    def within(self, other: People) -> bool:
        """Return True if this approval requirement is at least as strict as `other`, for every role."""
        have = dict(self.groups)
        return all(have.get(role, 0) >= count for role, count in other.groups)

    def plain(self) -> Plain:
        """Return the canonical form used for the profile's digest."""
        return tuple(sorted(self.groups))

    def __str__(self) -> str:
        return ", ".join(f"{count} of role {role}" for role, count in self.groups)


NOBODY = People(())
"""An approval requirement that needs no approvers."""

Value = int | Destinations | Words | CoinSet | Hours | People | Velocity
"""The value of a condition."""


def plain(value: Value) -> Plain:
    """Return the canonical form of `value`, for the profile's digest."""
    return int(value) if isinstance(value, int) else value.plain()


def encode(value: Plain) -> bytes:
    """Serialise nested tuples for hashing. Types and lengths are included, so different values never collide."""
    # The most common types come first, since a profile has thousands of values.
    if isinstance(value, tuple):
        return b"l%d:" % len(value) + b"".join([encode(item) for item in value])
    if isinstance(value, int):
        return b"i%d;" % value
    if isinstance(value, bytes):
        return b"b%d:%b" % (len(value), value)
    if value is None:
        return b"n"
    raw = value.encode()
    return b"s%d:%b" % (len(raw), raw)
