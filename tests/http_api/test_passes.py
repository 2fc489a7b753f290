# tier: quick
"""Which price a path has, and which passes admit to it."""

import hmac
from base64 import b64decode, b64encode, urlsafe_b64encode
from hashlib import sha256

import pytest
from hypothesis import given
from hypothesis import strategies as st
from worlds.paywall import AMBIGUOUS, UNPRICED, paywall

from assent._client.settings.public_config import Price
from assent.http.public.passes import admits, macaroon, price_of
from cluster.errors import ClusterError
from cluster.protocol.keys.seed import Seed

PAID, DESK, ALL = Price("/paid", 100, 60), Price("/paid/desk", 900, 60), Price("/", 100, 60)
KEY, PREIMAGE, UNTIL_S = Seed(bytes(32)).keys("mainnet").macaroon_key(), bytes(range(32)), 1_800_000_000
TERMS = KEY, sha256(PREIMAGE).digest(), "/paid", UNTIL_S
TOKEN = macaroon(*TERMS)


def header(token=TOKEN, preimage=PREIMAGE, scheme="L402"):
    return f"{scheme} {b64encode(token).decode()}:{preimage.hex()}"


def with_caveats(*caveats, token=TOKEN):
    """Add caveats to a macaroon, as any holder can."""
    for caveat in (text.encode() for text in caveats):
        high, low = divmod(len(caveat), 128)
        length = bytes([low + 128, high] if high else [low])
        token = (
            token[:-35] + b"\2%b%b\0\0\6\x20" % (length, caveat) + hmac.digest(token[-32:], caveat, "sha256")
        )
    return token


def test_the_longest_prefix_of_whole_segments_has_the_price():
    expected = {
        PAID: ("/paid", "/paid/", "/paid/deskx", "/paid/a?/../desk", "/paid/Caf%C3%A9%20noir.html"),
        DESK: ("/paid/desk", "/paid/desk?a", "/paid/%64esk/a"),
        ALL: ("/", "/paidx", "/?/paid"),
    }
    for price, uris in expected.items():
        for prices in ([ALL, PAID, DESK], [DESK, PAID, ALL]):
            assert {price_of(prices, uri) for uri in uris} == {price}


@pytest.mark.parametrize(
    "uri", [*AMBIGUOUS, *UNPRICED, "", "paid", "/paid/a, /paid/desk", "/paid/é"], ids=lambda uri: uri[:40]
)
def test_a_doubtful_path_has_no_price(uri):
    with pytest.raises(ClusterError) as refused:
        price_of([PAID, DESK], uri)
    assert refused.value.code == ("unpriced-path" if uri in UNPRICED else "ambiguous-path")


def test_a_pass_admits_in_each_form_that_clients_send():
    unpadded = f"L402 {urlsafe_b64encode(TOKEN).decode().rstrip('=')}:{PREIMAGE.hex().upper()}"
    with_caveat = header(with_caveats(f"preimage={PREIMAGE.hex()}"))
    located = header(b"\2\1\0" + TOKEN[1:])
    for shown in (header(), header(scheme="LSAT"), header(scheme="l402"), unpadded, with_caveat, located):
        assert admits(KEY, shown, "/paid", UNTIL_S - 1)


def test_a_pass_fails_elsewhere_too_late_or_with_another_preimage():
    assert not any(admits(KEY, header(), path, 0) for path in ("/", "/paidx", "/paid/desk"))
    assert not admits(KEY, header(), "/paid", UNTIL_S)
    assert not any(admits(KEY, header(preimage=other), "/paid", 0) for other in (bytes(32), TERMS[1], b""))


def test_a_forged_or_foreign_macaroon_fails():
    for keys in (Seed(b"\1" * 32).keys("mainnet"), Seed(bytes(32)).keys("signet")):
        assert not admits(keys.macaroon_key(), header(), "/paid", 0)
    for place, byte in enumerate(TOKEN):
        assert not admits(KEY, header(TOKEN[:place] + bytes([byte ^ 1]) + TOKEN[place + 1 :]), "/paid", 0)
        assert not admits(KEY, header(TOKEN[:place]), "/paid", 0)
    # Any holder can add a caveat.
    assert not admits(KEY, header(with_caveats(f"valid_until={2 * UNTIL_S}")), "/paid", UNTIL_S)
    assert not admits(KEY, header(with_caveats("path=/paid/desk")), "/paid/desk", 0)


def test_unknown_caveats_are_skipped_but_signed():
    token = with_caveats("holder=crawler", "no condition", "", "note=" + "é" * 500)
    assert admits(KEY, header(token), "/paid", 0)
    assert not admits(KEY, header(token.replace(b"crawler", b"browser")), "/paid", 0)
    assert not admits(KEY, header(TOKEN[:-32] + token[-32:]), "/paid", 0)
    assert not admits(KEY, header(with_caveats(*["a=b"] * 600)), "/paid", 0)


def test_an_added_end_or_path_only_narrows():
    def is_admitted(caveat, uri="/paid/a", now_s=0):
        return admits(KEY, header(with_caveats(caveat, "path=/")), "/paid", now_s, uri)

    assert [is_admitted("valid_until=100", now_s=now_s) for now_s in (99, 100)] == [True, False]
    assert all(is_admitted("path=/paid/é", uri) for uri in ("/paid/%C3%A9?x", "/paid/%C3%A9/b"))
    assert not any(is_admitted("path=/paid/a", uri) for uri in ("/paid", "/paid/ab", "/paid/b?/paid/a"))
    for caveat in ("valid_until=soon", "valid_until", "valid_until = 0", "path=", "path=paid", "path=/other"):
        assert not is_admitted(caveat)


def test_a_third_partys_caveat_is_never_met():
    token = with_caveats("ask=other")
    assert not admits(KEY, header(token[:-36] + b"\4\1v" + token[-36:]), "/paid", 0)


def test_the_paywall_judges_added_caveats_by_the_requested_path():
    with paywall() as wall:
        token, preimage = wall.buy().removeprefix("L402 ").split(":")
        narrowed = with_caveats("holder=crawler", "path=/paid/a", token=b64decode(token))
        shown = header(narrowed, bytes.fromhex(preimage))
        assert [wall.check(uri, shown).status for uri in ("/paid/a", "/paid/b")] == [200, 402]


@given(st.binary(max_size=200))
def test_no_bytes_among_the_caveats_raise(added):
    assert admits(KEY, header(TOKEN[:-35] + added + TOKEN[-35:]), "/paid", 0) == (not added)


@given(st.text("Aa0+/-_=") | st.text())
def test_no_token_raises(text):
    assert not admits(KEY, f"L402 {text}:{PREIMAGE.hex()}", "/paid", 0)
