# tier: ci
"""Descriptors from other software: which are refused, and which addresses the rest derive."""

from __future__ import annotations

import json
import textwrap
from collections.abc import Callable
from random import Random

import pytest
from btclib_wallet.descriptors import add_checksum

from curve import SecretScalar, tagged_hash
from taproot import (
    ExtendedKey,
    Network,
    PublicWallet,
    WalletPath,
    branch_scripts,
    check_own_descriptor,
    same_wallet,
)

XPRV = "xprv9s21ZrQH143K31xYSDQpPDxsXRTUcvj2iNHm5NUtrGiGG5e2DtALGdso3pGz6ssrdK4PFmM8NSpSBHNqPqm55Qn3LqFtT2emdEXVYsCzC2U"
WIF = (
    "KwDiBf89QgGbjEhKnhXJuH7LrciVrZi3qYjgd9M7rFU73sVHnoWn",
    "5HpHagT65TZzG1PH3CSu63k8DbpvD8s5ip4nEB3kEsreAnchuDf",
)
ORIGIN = (
    "[7b967aa8]tpubD6NzVbkrYhZ4YLQCZAoiBw2jVPGG3uXDnDgK7wtY4JkjYF"
    "pfKUfnN1Y3ZRnQoqTDaB1axojbJQhu5prvWvt9W8gWxyUrUEnwiA2gFHcrPvq"
)
"""A public key whose base58 contains `prv` by chance, as one in a thousand does."""


def wallet(label: str) -> PublicWallet:
    key = SecretScalar.from_bytes(tagged_hash("test/descriptor", label.encode())).point().to_bytes()
    return PublicWallet.of_key(Network.REGTEST, key, tagged_hash("test/chain-code", label.encode()))


def test_a_public_key_may_hold_any_messages() -> None:
    found = branch_scripts(add_checksum(f"tr({ORIGIN}/<0;1>/*)"), range(2), Network.REGTEST)
    assert [len(branch) for branch in found] == [2, 2]


def test_every_wallet_expands_its_own_descriptor() -> None:
    random = Random(2)
    for i in range(300):
        check_own_descriptor(wallet(f"{i}/{random.random()}"))


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (f"tr({XPRV}/0/*)", "private key"),
        (f"tr([7b967aa8/86h]{XPRV}/0/*)", "private key"),
        (f"tr(musig({ORIGIN}/0/*,{XPRV}/0/*))", "private key"),
        *((f"tr({wif})", "private key") for wif in WIF),
        (f"tr({ORIGIN}/0/1)", "no range"),
        (f"tr({ORIGIN}/<0;1;2>/*)", "two branches"),
        ("{" * 600, "nested"),
        ("tr()", "key"),
        ("x" * 300_000, "too long"),
        ("tr(\u00e9)", "plain text"),
    ],
)
def test_what_cannot_be_used_is_refused_with_a_reason(text: str, why: str) -> None:
    whole = add_checksum(text) if text.isascii() and len(text) < 1000 else f"{text}#aaaaaaaa"
    with pytest.raises(ValueError, match=why):
        branch_scripts(whole, range(1), Network.REGTEST)


def test_a_checksum_that_begins_like_a_private_key_is_none() -> None:
    with pytest.raises(ValueError, match="checksum"):
        branch_scripts(f"tr({ORIGIN}/0/*)#xprvqqqq", range(1), Network.REGTEST)


def test_a_wrong_checksum_is_refused() -> None:
    text = wallet("sum").descriptor()
    for wrong in (text[:-1] + ("q" if text[-1] != "q" else "p"), text.partition("#")[0]):
        with pytest.raises(ValueError, match=r"[Cc]hecksum"):
            branch_scripts(wrong, range(1), Network.REGTEST)


def test_another_network_is_refused() -> None:
    with pytest.raises(ValueError):
        branch_scripts(wallet("net").descriptor(), range(1), Network.MAINNET)


def test_the_same_wallet_in_either_form() -> None:
    one = wallet("one")
    assert same_wallet(one, one.descriptor()) is None
    assert same_wallet(one, "\n".join(one.descriptor(branch=branch) for branch in (0, 1))) is None


def core_says(one: PublicWallet, *, active: bool = True) -> str:
    """Return shuffled `listdescriptors` output that includes unrelated descriptors."""
    ours = [
        {"desc": one.descriptor(branch=branch), "active": active, "range": [0, 999], "next": 0}
        | ({"internal": branch == 1} if active else {})
        for branch in (1, 0)
    ]
    before = {"desc": wallet("before").descriptor(branch=0), "active": False}
    other = {"desc": "wpkh([7b967aa8]xpub/0/*)#abcdefgh", "active": True, "internal": False}
    return json.dumps({"wallet_name": "w", "descriptors": [other, *([before] if active else []), *ours]})


@pytest.mark.parametrize(
    "written",
    [
        core_says,
        lambda one: core_says(one, active=False),
        lambda one: json.dumps({"label": "vault", "descriptor": one.descriptor()}),
        lambda one: (
            f"# Receive and change descriptor (BIP389):\n{one.descriptor()}\n\n"
            f"# Receive descriptor (Bitcoin Core):\r\n{one.descriptor(branch=0)}\r\n\r\n"
            f"# Change descriptor (Bitcoin Core):\n{one.descriptor(branch=1)}"
        ),
        lambda one: "\n".join(textwrap.wrap(one.descriptor(branch=0) + one.descriptor(branch=1), 76)),
    ],
    ids=["Bitcoin Core", "Bitcoin Core, only watched", "one in JSON", "Sparrow", "wrapped by a mail"],
)
def test_the_same_wallet_as_other_programs_save_it(written: Callable[[PublicWallet], str]) -> None:
    one, other = wallet("one"), wallet("other")
    assert same_wallet(one, written(one)) is None
    assert same_wallet(one, written(other)) == f"it derives a different address at {WalletPath(0, 0)}"


def test_a_file_that_holds_two_wallets_is_not_one_of_them() -> None:
    one, other = wallet("one"), wallet("other")
    mixed = f"{one.descriptor()}\n{one.descriptor(branch=0)}\n{other.descriptor(branch=1)}"
    assert same_wallet(one, mixed) == f"it derives a different address at {WalletPath(1, 0)}"
    for text in (
        "{}",
        '{"descriptors": [1]}',
        '{"descriptors": 1}',
        "{" * 9_000,
        '{"descriptors": {"desc": 1}}',
    ):
        with pytest.raises(ValueError, match="JSON without descriptors"):
            same_wallet(one, text)


def test_what_differs_is_said() -> None:
    one, other = wallet("one"), wallet("other")
    assert same_wallet(one, other.descriptor()) == f"it derives a different address at {WalletPath(0, 0)}"
    swapped = "\n".join(one.descriptor(branch=branch) for branch in (1, 0))
    assert same_wallet(one, swapped) == f"it derives a different address at {WalletPath(0, 0)}"
    assert same_wallet(one, one.descriptor(branch=0)) == "it does not include the change addresses"
    for many in ("", "\n".join([one.descriptor()] * 2), "\n".join([one.descriptor(branch=0)] * 3)):
        with pytest.raises(ValueError, match="one descriptor"):
            same_wallet(one, many)


def test_a_descriptor_of_one_key_is_the_single_addresses() -> None:
    """The key of BIP 341 and of BIP 386 is internal: both derive from the same extended key."""
    one = wallet("single")
    key = ExtendedKey(one.key.key.public_key, one.key.key.chain_code)
    text = add_checksum(f"tr({key.expression(Network.REGTEST)}/<0;1>/*)")
    assert same_wallet(one, text) is None


XPUB = ORIGIN.partition("]")[2]


def placed(depth: int, network: Network = Network.REGTEST) -> str:
    """Return an extended key with a chosen depth and network."""
    one = wallet("placed").key.key
    return ExtendedKey(one.public_key, one.chain_code, depth=depth).xpub(network)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        (placed(0, Network.MAINNET), "not for regtest"),
        (f"[7b967aa8/86h]{placed(1, Network.MAINNET)}", "not for regtest"),
        (placed(1), "needs its origin"),
        (f"[7b967aa8]{placed(1)}", "0 steps, but the key's depth is 1"),
        (f"[7b967aa8/86h/1h]{placed(3)}", "2 steps, but the key's depth is 3"),
        (f"[7b967aa8/86h]{placed(0)}", "1 steps, but the key's depth is 0"),
        (f"[7b967aa8/2147483648]{placed(1)}", "below 2\\^31"),
        (f"[7b967aa8/2147483648h]{placed(1)}", "below 2\\^31"),
        (f"[7b967aa8/86h]{placed(1)}/0/*", "looks like"),
        (f"[7b967aa8/]{placed(1)}", "looks like"),
        (f"[7b967a/86h]{placed(1)}", "looks like"),
        (f"[7b967aa8/86h]{placed(1)[:-1]}", "looks like"),
        (XPUB[:-1] + ("1" if XPUB[-1] != "1" else "2"), "cannot be read"),
        (XPRV, "looks like"),
        ("", "looks like"),
    ],
)
def test_an_extended_key_that_is_not_what_it_says_is_refused(text: str, why: str) -> None:
    """A mismatched origin means that the signing device would derive different keys."""
    with pytest.raises(ValueError, match=why):
        ExtendedKey.parse(text, Network.REGTEST)


def test_an_extended_key_is_read_with_its_place() -> None:
    assert ExtendedKey.parse(XPUB, Network.REGTEST).depth == 0
    assert ExtendedKey.parse(placed(0, Network.MAINNET), Network.MAINNET).depth == 0
    deep = ExtendedKey.parse(f"[7b967aa8/86'/1h/2147483647]{placed(3)}", Network.SIGNET)
    assert (deep.depth, deep.origin_text) == (3, "7b967aa8/86h/1h/2147483647")
    assert ExtendedKey.parse(deep.expression(Network.REGTEST), Network.REGTEST) == deep
