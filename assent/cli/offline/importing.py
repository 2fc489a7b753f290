"""`assent offline import`: read an air-gapped signer's answer on an online device, and pass it to the cluster."""

from __future__ import annotations

from pathlib import Path

import click
from msgspec.structs import replace

from assent._client.airgap.answers import NextTrip, answered_request, import_answer
from assent._client.airgap.bundles import ExportedBundle, next_keygen_bundle
from assent._device.airgap.trip_checks import export_request
from assent._device.joining.exchange import after_online_nodes, is_from_ended_set_up
from assent._device.joining.steps import is_last_answer
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.common.output import Facts, Output, report_error
from assent.cli.offline import pairing_relay
from assent.cli.offline.exporting import check_request_wanted, give_bundle
from assent.cli.offline.from_folder import answers_in, folder_of_bundles
from assent.cli.offline.relay import open_relay
from assent.cli.offline.transfer import Giving, Taking, give, giving_options, take, taking_options
from cluster.errors import ClusterError, Refused, UsageError, one_line
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    Content,
    NewcomerEnvelope,
    ParticipantEnvelope,
    unwrap,
)
from cluster.io.presence import is_dir
from cluster.protocol.messages.kinds import SignedMessage

_Due = dict[bytes, NextTrip]
"""The requests that need another bundle, by id."""


@click.command("import", short_help="Read the signer's answer and finish the payment (online device).")
@common
@passphrase_options
@taking_options
@giving_options
def take_answer(call: Call, *, taking: Taking, giving: Giving) -> None:
    """Read an air-gapped signer's answer, and finish the payment.

    Run this on an online device. SOURCE is the file that the signer wrote, or images of its QR codes. Without
    SOURCE, paste the answer as text. Importing an answer twice is harmless.

    SOURCE may also be a folder. The command then imports every answer in it, and fails if any of them fails.

    Creating a wallet, or paying with several air-gapped signers, takes several exchanges. In that case, this
    command outputs the next bundle (a file or QR codes) to carry to a signer.

    \b
    Examples:
      assent offline import /media/usb
      assent offline import --camera
    """
    if (folder := folder_of_bundles(call, taking)) is None:
        due: _Due = {}
        call = OnePassphrase.of(call)
        _take(call, giving, unwrap(take(call, taking)), due)
        _export_next(call, giving, due)
    else:
        _take_all(OnePassphrase.of(call), Giving(folder) if giving == Giving() else giving, folder)


class _FileOutput(Output):
    """The output for one of a folder's answers, which keeps its JSON result for the command's own."""

    facts: Facts | None = None

    def give(self, facts: Facts, text: str) -> None:
        """Keep the result, and print it only as text."""
        self.facts = facts
        if not self.as_json:
            super().give(facts, text)


def _take_all(call: Call, giving: Giving, folder: Path) -> None:
    """Import each answer, so that an old or foreign one cannot hold back a refusal. Exit as the first failure."""
    answers = answers_in(call, folder)
    results: list[Facts] = []
    failed: dict[str, ClusterError] = {}
    due: _Due = {}
    refused: set[bytes | None] = set()
    for file, content in answers.items():
        output = _FileOutput(as_json=call.output.as_json, verbose=call.output.verbose)
        output.talk(f"Importing {one_line(str(file))}")
        try:
            _take(replace(call, output=output), giving, content, due)
        except ClusterError as error:
            if len(answers) == 1:
                raise
            report_error(output, error)
            failed[file.name] = error
            if isinstance(error, Refused) and isinstance(content, AnswerEnvelope):
                refused.add(answered_request(content.answer))
        results.append({"file": str(file), "result": output.facts})
    due = {request_id: trip for request_id, trip in due.items() if request_id not in refused}
    output = _FileOutput(as_json=call.output.as_json, verbose=call.output.verbose)
    _export_next(replace(call, output=output), giving, due)
    for first in failed.values():
        tally = f"{len(answers) - len(failed)} of {len(answers)} answers succeeded"
        first.args = (one_line(f"{tally}; see above for {', '.join(failed)}, and delete any that is old"),)
        first.facts = {"answers": results}
        raise first
    call.output.give({"answers": results} | ({"next": output.facts} if due else {}), "")


def _export_next(call: Call, giving: Giving, due: _Due) -> None:
    for request_id, trip in due.items():
        with open_relay(call) as relay:
            bundle = export_request(relay, trip.signers, request_id.hex(), coordinator=trip.coordinator)
        give_bundle(call, giving, bundle)


def _take(call: Call, giving: Giving, content: Content, due: _Due) -> None:
    match content:
        case AnswerEnvelope(answer=answer):
            _import(call, giving, answer, due)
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


def _import(call: Call, giving: Giving, answer: SignedMessage, due: _Due) -> None:
    request_id = answered_request(answer)
    was_broadcast = request_id is not None and check_request_wanted(call, request_id.hex())
    with open_relay(call) as relay:
        # A script that repeats its last import still gets the last bundle.
        is_script = call.output.as_json or giving.text or (giving.out is not None and not is_dir(giving.out))
        if not is_script and is_from_ended_set_up(relay, answer):
            text = "this is an old answer from the set-up, which is over; nothing was imported, so delete it"
            call.output.give({}, text)
            return
        result = import_answer(relay, answer, call.output.report)
        if isinstance(result, ExportedBundle):
            result = after_online_nodes(relay, result)
    if isinstance(result, ExportedBundle):
        if is_last_answer(answer) and not result.keygen_waits_for:
            _end_set_up(call, giving, result)
        else:
            give_bundle(call, giving, result, is_keygen=True)
        return
    if request_id is not None and result.next_trip is not None:
        call.output.talk(result.next_trip.describe(result.signer))
        due[request_id] = result.next_trip
    elif result.signed is not None:
        from assent.cli.offline.broadcast import finish_payment

        due.pop(result.signed.request_id, None)
        finish_payment(call, result.signed, was_broadcast=was_broadcast)
    else:
        if result.concerns_nodes:
            call.output.talk("`assent member list` says whether the change is done, or whom it waits for.")
        facts = {"state": "taken", "from": result.signer, "drill": result.drill}
        call.output.give(facts, f"the answer of {result.signer} is taken")
    result.check_drill()
