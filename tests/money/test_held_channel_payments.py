"""A hold that begins in any wallet also stops the queue of payments through channels."""

# ruff: noqa: F811

from money.test_one_bill_one_payment import made, purse  # noqa: F401

from cluster.protocol.records.own import BehindSign, ClientBehind
from cluster.protocol.records.table import note


def test_a_held_invoice_is_not_sent_until_the_owner_calls_it_unpaid(purse):
    purse.queue({"old": purse.cluster.peer_invoice(5_000)[0]})
    with purse.opened() as (client, wallet), wallet.ledger.locked():
        client.party.append([note(ClientBehind(1, BehindSign.SPEND))])
    [refusal] = purse.queue({"new": purse.cluster.peer_invoice(6_000)[0]})
    assert refusal.code == "programs-held"
    assert purse("pay", purse.cluster.peer_invoice(7_000)[0])["outcome"] == "paid"

    resume = ("service", "resume", "--wallet", "channels", "--next-index", "0", "--forget-keys")
    for decision, status in ((["--pay-unmatched"], "queued"), (["--unpaid", "old"], "confirmed")):
        purse(*resume, *decision)
        end_ms = purse.cluster.now.monotonic_ms + 5_000
        purse.serve(lambda _, end_ms=end_ms: purse.cluster.now.monotonic_ms > end_ms)
        assert purse("payments", "old")["payment"]["status"] == status
