"""`assent offline import`: read an air-gapped signer's answer on an online device, and pass it to the cluster."""

from __future__ import annotations

import click

from assent._client.airgap.bundles import ExportedBundle, answered_request, import_answer, next_keygen_bundle
from assent._device.joining.exchange import after_online_nodes
from assent._device.joining.steps import is_last_answer
from assent.cli.call import Call, common, passphrase_options
from assent.cli.offline import pairing_relay
from assent.cli.offline.exporting import check_request_wanted, give_bundle
from assent.cli.offline.relay import open_relay
from assent.cli.offline.transfer import Giving, Taking, give, giving_options, take, taking_options
from cluster.errors import UsageError
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    NewcomerEnvelope,
    ParticipantEnvelope,
    unwrap,
)
from cluster.protocol.members.holders import LIMIT
from cluster.protocol.messages.kinds import SignedMessage


@click.command("import", short_help="Read the signer's answer and finish the payment (online device).")
@common
@passphrase_options
@taking_options
@giving_options
def take_answer(call: Call, *, taking: Taking, giving: Giving) -> None:
    """Read an air-gapped signer's answer, and finish the payment.

    Run this on an online device. SOURCE is the file that the signer wrote, or images of its QR codes. Without
    SOURCE, paste the answer as text. Importing an answer twice is harmless.

    Creating a wallet takes several exchanges with the signer. In that case, this command outputs the next
    bundle (a file or QR codes) to carry to the signer.

    \b
    Examples:
      assent offline import /media/usb/from-cold-3fa85f64.bundle
      assent offline import --camera
    """
    match unwrap(take(call, taking)):
        case AnswerEnvelope(answer=answer):
            _import(call, giving, answer)
        case ParticipantEnvelope(said=reply):
            signer = pairing_relay.hand_in(call, giving, reply)
            if signer is not None:
                with open_relay(call) as relay:
                    bundle = next_keygen_bundle(relay, signer)
                give_bundle(call, giving, bundle, is_keygen=True)
        case NewcomerEnvelope(said=reply):
            pairing_relay.hand_in_newcomer(call, giving, reply)
        case _:
            raise UsageError(
                "this bundle is addressed to the air-gapped signer; read it there with `assent offline sign`",
                code="wrong-direction",
            )


def _end_set_up(call: Call, giving: Giving, bundle: ExportedBundle) -> None:
    """Say that the signer needs no more. Scripts still get the last bundle, which shows the address again."""
    facts = {"state": "exported", "for": bundle.signer, "good_until_ms": bundle.expires_at_ms}
    if giving.qr is None:
        facts |= give(call, giving, bundle.content, f"to-{bundle.signer}.bundle")
    call.output.talk(
        f"That was the last step. {bundle.signer} has shown the first address; carry nothing more."
    )
    call.output.give(facts, "")


def _import(call: Call, giving: Giving, answer: SignedMessage) -> None:
    request_id = answered_request(answer)
    was_broadcast = request_id is not None and check_request_wanted(call, request_id.hex())
    with open_relay(call) as relay:
        result = import_answer(relay, answer, call.output.report)
        if isinstance(result, ExportedBundle):
            result = after_online_nodes(relay, result)
    if isinstance(result, ExportedBundle):
        if is_last_answer(answer) and not result.keygen_waits_for:
            _end_set_up(call, giving, result)
        else:
            give_bundle(call, giving, result, is_keygen=True)
        return
    if result.signed is not None:
        from assent.cli.offline.broadcast import finish_payment

        finish_payment(call, result.signed, was_broadcast=was_broadcast)
    else:
        if result.concerns_nodes:
            call.output.talk(
                f"`assent member list` says whether the change is done, or whom it waits for.\n{LIMIT}"
            )
        facts = {"state": "taken", "from": result.signer, "drill": result.drill}
        call.output.give(facts, f"the answer of {result.signer} is taken")
    result.check_drill()
