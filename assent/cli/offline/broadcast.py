"""Broadcast or print a transaction after an air-gapped signer has added the last signature."""

from __future__ import annotations

from dataclasses import replace

from assent._client.airgap.answers import SignedByOffline
from assent._client.airgap.payments import find_wanted
from assent._client.airgap.watching import FETCH_S
from assent._client.payments.planning.plan import following
from assent.cli.common.call import Call
from assent.cli.money.paying import paying
from assent.cli.money.results import print_payment
from assent.events import Level


def finish_payment(call: Call, signed: SignedByOffline, *, was_broadcast: bool) -> None:
    """Finish a payment after an air-gapped signer has added the last signature.

    If the payment was started on this device, its driver fetches the signatures again, verifies them, and broadcasts
    it. Otherwise only print the transaction. `was_broadcast` is from before the import, since the wallet service may
    broadcast right after it. A proof is left to the command that asked for it.
    """
    if not signed.transaction:
        facts = {"state": "final", "request_id": signed.request_id.hex()}
        call.output.give(
            facts, "signed; `assent prove` gives the proof, so repeat that command if it has ended"
        )
        return
    attempt = find_wanted(call.locate("client"), signed.request_id.hex())
    if attempt is None:
        call.output.talk(
            "signed; repeat the command that requested it, to verify it and continue", Level.APPROVAL
        )
        facts = {"state": "final", "request_id": signed.request_id.hex(), "txid": signed.txid[::-1].hex()}
        call.output.give({**facts, "transaction": signed.transaction.hex()}, signed.transaction.hex())
        return
    call.output.talk("signed; broadcasting the payment", Level.APPROVAL)
    with paying(call, attempt.wallet, wait_s=FETCH_S, confirms=False) as command:
        command.payment_id = attempt.payment_id
        plan = following(command.wallet, attempt.payment_id, attempt.txid)
        command.wallet.sync()
        command.unlocked()
        result = command.settle(replace(plan, was_broadcast=was_broadcast), until_confirmed=False)
        print_payment(call.output, result)
