"""Expands external output descriptors (BIP 380, 386, 389, 390) and compares them with a wallet."""

from __future__ import annotations

import json
import re

from taproot.spend import Network, WalletPath
from taproot.wallet import BRANCHES, PublicWallet

MAX_DESCRIPTOR_CHARS = 256 * 1024
"""The maximum descriptor length. The largest tree, 64 quorums of ten keys, takes about 100,000 characters."""

MAX_LIST_DESCRIPTOR_CHARS = 1_500
"""The maximum length of a descriptor that a policy uses to list payment destinations."""

_PRIVATE_KEY = re.compile(
    r"(?<![0-9A-Za-z])(?:[a-zA-Z]prv|[59KLc][1-9A-HJ-NP-Za-km-z]{50,51}(?![0-9A-Za-z]))"
)
"""Matches the start of an extended private key (BIP 32) or a WIF key, but not a substring of another key."""
_DESCRIPTOR = re.compile(r"[^#]+(?:#.{8})?")
"""Matches one descriptor and its checksum in a string of concatenated descriptors."""

_MAX_DEPTH = 64
_MAX_BRANCHES = 2


def descriptor_scripts(text: str, first: int, last: int, network: Network) -> tuple[bytes, ...]:
    """Return a descriptor's output scripts for the indexes `first` to `last` inclusive.

    Raise ValueError unless `text` is a valid ranged (`/*`) descriptor with a checksum, a single branch (no
    `<0;1>`), and only public keys for `network`.
    """
    if len(text) > MAX_LIST_DESCRIPTOR_CHARS:
        raise ValueError("the descriptor is too long, or not plain text")
    branches = branch_scripts(text, range(first, last + 1), network)
    if len(branches) != 1:
        raise ValueError("the descriptor has two branches (`<0;1>`): name one of them")
    return branches[0]


def branch_scripts(text: str, indexes: range, network: Network) -> tuple[tuple[bytes, ...], ...]:
    """Return a descriptor's output scripts at `indexes`, for each of its branches (BIP 389).

    Only btclib expands the descriptor, so the result is an independent check of our own derivation.

    Raises:
        ValueError: the descriptor is malformed or not ranged, lacks a valid checksum, or contains a private
        key.
    """
    from btclib_wallet.descriptors import multipath_descriptors, strip_checksum

    if len(text) > MAX_DESCRIPTOR_CHARS or not text.isascii():
        raise ValueError("the descriptor is too long, or not plain text")
    if _PRIVATE_KEY.search(re.sub(r"#[a-z0-9]{8}$", "", text)):  # a checksum can begin with `xprv`
        raise ValueError("the descriptor holds a private key")
    if "#" not in text:
        raise ValueError("the descriptor has no checksum (`#...` at its end)")
    if max(text.count("{"), text.count("(") // 8) > _MAX_DEPTH * 8 or text.count(";") > 4096:
        raise ValueError("the descriptor is nested too deeply")
    try:
        strip_checksum(text)
        branches = multipath_descriptors(text) if "<" in text else [text]
        if len(branches) > _MAX_BRANCHES:
            raise ValueError("the descriptor has more than two branches")
        return tuple(_expanded(branch, indexes, network) for branch in branches)
    except ValueError:
        raise
    except Exception as fault:
        raise ValueError(f"the descriptor cannot be read ({type(fault).__name__})") from None


def _expanded(text: str, indexes: range, network: Network) -> tuple[bytes, ...]:
    from btclib_wallet.descriptors import parse

    descriptor = parse(text, network.value)
    if not descriptor.is_ranged:
        raise ValueError("the descriptor has no range (`/*`)")
    return tuple(bytes(descriptor.script_pub_key(i).script) for i in indexes)


def same_wallet(wallet: PublicWallet, text: str, count: int = 3) -> str | None:
    """Compare the descriptors in `text` with the wallet. Return None if they match, or else the difference in
    words.

    The first `count` addresses of each branch are compared. `text` holds one multipath descriptor, or a receive
    and then a change descriptor. It may be plain text, a Sparrow export or Bitcoin Core's `listdescriptors`
    output. Raise ValueError if a descriptor is invalid, or if there are too few or too many.
    """
    listed = _extract_descriptors(text)
    multipath = [[descriptor] for descriptor in listed if "<" in descriptor]
    single_path = [descriptor for descriptor in listed if "<" not in descriptor]
    if not listed or len(multipath) > 1 or len(single_path) > len(BRANCHES):
        raise ValueError("give one descriptor, or one for each branch")
    differences = (_difference(wallet, group, count) for group in (*multipath, single_path) if group)
    return next((difference for difference in differences if difference), None)


def _difference(wallet: PublicWallet, descriptors: list[str], count: int) -> str | None:
    branches = [
        scripts
        for descriptor in descriptors
        for scripts in branch_scripts(descriptor, range(count), wallet.network)
    ]
    for branch, scripts in zip(BRANCHES, branches, strict=False):
        for index, script in enumerate(scripts):
            if script != wallet.script(WalletPath(branch, index)):
                return f"it derives a different address at {WalletPath(branch, index)}"
    return None if len(branches) == len(BRANCHES) else "it does not include the change addresses"


def _extract_descriptors(text: str) -> list[str]:
    """Return the descriptors found in `text`, which is JSON or plain text. Lines that start with `#` are skipped."""
    if text.lstrip().startswith("{"):
        return _descriptors_in_json(text)
    lines = (line.strip() for line in text.splitlines())
    joined = "".join("".join(line.split()) for line in lines if not line.startswith("#"))
    return _DESCRIPTOR.findall(joined)


def _descriptors_in_json(text: str) -> list[str]:
    """Return the Taproot descriptors, receive first, in an Assent backup or Bitcoin Core's `listdescriptors` JSON."""
    try:
        document = json.loads(text)
        if "descriptor" in document:
            return [str(document["descriptor"])]
        listed = [entry for entry in document["descriptors"] if entry["desc"].startswith("tr(")]
        used = [entry for entry in listed if entry.get("active")] or listed
        return [
            entry["desc"]
            for entry in sorted(used, key=lambda entry: (bool(entry.get("internal")), entry["desc"]))
        ]
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        raise ValueError("this is JSON without descriptors in it (`listdescriptors` prints them)") from None


def check_own_descriptor(wallet: PublicWallet, count: int = 3) -> None:
    """Raise ValueError unless btclib expands the wallet's descriptor to the addresses that we derive."""
    difference = same_wallet(wallet, wallet.descriptor(), count)
    if difference is not None:
        raise ValueError(f"two derivations of the wallet differ: {difference}")
