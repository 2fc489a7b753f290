"""Every kind of unfinished payment can be described in a message."""

from types import SimpleNamespace

import pytest

from assent._client.reservations import summarise
from cluster.walletdb.payment_key import PaymentKey, Purpose
from cluster.walletdb.payments import onchain_key


def test_a_restored_transaction_that_pays_only_change():
    pending = SimpleNamespace(meant=PaymentKey.parse(onchain_key([])), replaces=b"")
    assert summarise(None, pending) == "transfer within the wallet"


@pytest.mark.parametrize("purpose", Purpose)
def test_every_purpose_has_a_description(purpose):
    assert summarise(None, SimpleNamespace(meant=PaymentKey(purpose), replaces=b""))
