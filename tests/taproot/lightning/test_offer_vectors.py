"""The official vectors of BOLT 12: strings, offers, merkle roots and signatures."""

import json

import pytest
from worlds.outside import outside_data

from curve import schnorr_verify
from taproot.lightning.invoices import NotProven, is_offer
from taproot.lightning.offer_invoices import PAYER_ID, SIGNATURE, digest_of, merkle_root
from taproot.lightning.offers import fields_of, read_offer
from taproot.lightning.tlv import Reader


def cases(name):
    return json.loads(outside_data(f"bolt12/{name}-test.json").read_text())


@pytest.mark.parametrize("case", cases("offers") + cases("format-string"))
def test_an_offer_is_read_only_if_it_is_valid(case):
    text = case.get("bolt12") or case["string"]
    if not case["valid"]:
        with pytest.raises(NotProven) as caught:
            read_offer(text)
        assert caught.value.why.code == "offer-form"
        return
    offer = read_offer(text)
    assert is_offer(text)
    assert offer.text == "".join(text.lower().replace("+", "").split())
    if "bolt12" in case:
        assert offer.fields == {field["type"]: bytes.fromhex(field["hex"]) for field in case["fields"]}


@pytest.mark.parametrize("case", cases("signature"))
def test_merkle_roots_and_signatures_match(case):
    records = "".join(next(iter(leaf)).split(",")[1][:-1] for leaf in case["leaves"])
    assert merkle_root(dict(Reader(bytes.fromhex(records)).records())).hex() == case["merkle"]
    if "bolt12" in case:
        request = fields_of("lnr1", case["bolt12"])
        digest = digest_of("invoice_request", request)
        assert (digest.hex(), request[SIGNATURE].hex()) == (
            case["H(signature_tag,merkle)"],
            case["signature"],
        )
        assert schnorr_verify(request[PAYER_ID][1:], digest, request[SIGNATURE])
