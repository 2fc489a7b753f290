"""No leaf name can change the meaning of a payment key, and the stored text matches release 2."""

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from cluster.errors import StateError
from cluster.roster.roster import NAME
from cluster.walletdb.payment_key import PaymentKey, Purpose
from taproot import Payment

KEYWORDS = st.sampled_from(["all", "leaf", "-", "0", *(purpose.value for purpose in Purpose)])
VALID_NAMES = st.from_regex(NAME, fullmatch=True) | st.lists(KEYWORDS, min_size=1).map("".join).filter(
    NAME.fullmatch
)
TYPED_NAMES = st.lists(KEYWORDS | st.sampled_from([" ", ":", " leaf:", ":all", "%"])).map("".join)
"""`--leaf` becomes part of the payment key before it is looked up in the wallet."""
PAYMENTS = st.lists(
    st.builds(Payment, st.binary(min_size=1, max_size=34), st.integers(1, 10**15)), max_size=3
)


@given(PAYMENTS, st.booleans(), VALID_NAMES | TYPED_NAMES)
@example([Payment(b"\x51", 30_000)], False, "allison")
def test_a_payment_is_read_back_whatever_its_leaf_is_called(payments, everything, leaf):
    meant = PaymentKey.to_pay(payments, everything=everything, leaf=leaf)
    parsed = PaymentKey.parse(str(meant))
    assert parsed == meant
    assert (parsed.purpose, parsed.leaf) == (Purpose.PAY, leaf)
    assert parsed.sweeps == (everything and len(payments) == 1)


@given(st.sampled_from([Purpose.BUMP, Purpose.CANCEL]), VALID_NAMES | TYPED_NAMES)
def test_a_replacement_is_read_back_whatever_its_leaf_is_called(purpose, leaf):
    parsed = PaymentKey.parse(str(PaymentKey(purpose, ("ab" * 32,), leaf)))
    assert (parsed.purpose, parsed.leaf, parsed.sweeps) == (purpose, leaf, False)


@pytest.mark.parametrize(
    ("stored", "meant"),
    [
        ("pay 51:5 52:7", PaymentKey.to_pay([Payment(b"\x52", 7), Payment(b"\x51", 5)])),
        ("pay 51:all leaf:heir", PaymentKey.to_pay([Payment(b"\x51", 0)], everything=True, leaf="heir")),
        ("pay", PaymentKey.to_pay([])),
        ("pay leaf:all", PaymentKey.to_pay([], leaf="all")),
        ("invoice abcd", PaymentKey(Purpose.INVOICE, ("abcd",))),
        ("bump abcd", PaymentKey(Purpose.BUMP, ("abcd",))),
        ("cancel abcd leaf:heir", PaymentKey(Purpose.CANCEL, ("abcd",), "heir")),
        ("consolidate", PaymentKey(Purpose.CONSOLIDATE)),
    ],
)
def test_the_stored_text_is_that_of_release_2(stored, meant):
    assert (PaymentKey.parse(stored), str(meant)) == (meant, stored)


def test_an_unknown_kind_is_not_guessed_at():
    with pytest.raises(StateError):
        PaymentKey.parse("splice abcd")
