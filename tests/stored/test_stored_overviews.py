"""A phone shows the balance and history that an earlier release stored. Release 15 encoded these samples."""

from types import SimpleNamespace

import pytest

from cluster.features.phone.device.wallet.first_device import FirstDevice

WITHOUT_TAILS = bytes.fromhex(
    "92329aa86f7665727669657797010203040506076e08a091dc0016d9203131313131313131313131313131313131313131313131"
    "313131313131313131c0a3706179a66661696c6564a772656675736564d92f6e6f3b206120636f6e6669726d6564207472616e73"
    "616374696f6e20686173207370656e742069747320636f696e73c200c0a09193c005a3416e6ea3546561a6646576696365a57068"
    "6f6e650102c09199a26162a3706179a0cd0136cd07d0c3c200c09195a4686f6d65a0a672656675736590c2c0c0c09198a2636409"
    "c06508a9636f6e6669726d6564a653616c617279a0000090"
)
WITH_TAILS = bytes.fromhex(
    "92329aa86f7665727669657798010203040506079192cd014bc4069194000701636e08a091dc0017d92031313131313131313131"
    "31313131313131313131313131313131313131313131c0a3706179a66661696c6564a772656675736564d92f6e6f3b206120636f"
    "6e6669726d6564207472616e73616374696f6e20686173207370656e742069747320636f696e73c200c0a09193c005a3416e6ea3"
    "546561a6646576696365a570686f6e650102c0919aa26162a3706179a0cd0136cd07d0c3c200c09192cd015bc403cd08349195a4"
    "686f6d65a0a672656675736590c2c0c0c09292cd0155c40392a0c392cd0187c401c39198a2636409c06508a9636f6e6669726d65"
    "64a653616c617279a0000090"
)
HOLDINGS = bytes.fromhex(
    "923298a8686f6c64696e677301036e08a0049295a26566fb09a561736b6564a354656195a263640908a9636f6e6669726d6564a6"
    "53616c617279"
)


def cached(**things):
    leaves = [SimpleNamespace(name="heir", older=9)]
    charter = SimpleNamespace(wallet_id=b"\x01", name="savings", leaves=leaves)
    journal = SimpleNamespace(things={f"{prefix}/01": raw for prefix, raw in things.items()})
    return FirstDevice(None, journal, None, None).cached(SimpleNamespace(wallet_id=b"\x01", charter=charter))


@pytest.mark.parametrize(
    "things", [{"holdings": HOLDINGS}, {"holdings": b"", "overview": WITHOUT_TAILS}, {"overview": WITH_TAILS}]
)
def test_the_balance_and_the_history_open(things):
    facts = cached(**things)
    assert (facts["available_sats"], facts["unconfirmed_sats"], facts["at_ms"]) == (1, 3, 50)
    assert [(entry["sats"], entry["label"]) for entry in facts["history"]] == [(9, "Salary")]


def test_tails_become_fields():
    facts = cached(overview=WITH_TAILS)
    [warning], [payment] = facts["leaf_warnings"], facts["payments"]
    assert (warning["leaf"], warning["sats"]) == ("heir", 7)
    assert (payment["condition"], payment["perhaps_paid"]) == (None, True)
    assert payment["attempts"][0]["paid_rate_kvb"] == 2_100


def test_a_condition_is_read_from_the_sentence_that_stood_for_it():
    assert cached(overview=WITHOUT_TAILS)["payments"][0]["condition"] == "ruled_out"


def test_a_damaged_overview_counts_as_none():
    assert cached(overview=WITH_TAILS[:-1]) == cached() == {}
