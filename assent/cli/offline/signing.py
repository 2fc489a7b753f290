"""`assent offline sign` and `join`: on the air-gapped signer, answer data brought from an online device."""

from __future__ import annotations

import shlex
from contextlib import ExitStack
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from assent._device.airgap.answering import BundleResult, answer_bundle, policy_proposal
from assent._device.directory.setup_progress import Progress, load_progress
from assent._device.policies.policies import warn_of_pitfalls
from assent._device.policies.profile_files import read_profile_files
from assent._device.policies.reviewing import read_payee_files
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.options import kdf_memory_option
from assent.cli.drive.removable_media import check_folder
from assent.cli.drive.step_lines import back_line
from assent.cli.offline.between_bundles import await_owner, holding_nonces, locked
from assent.cli.offline.folder_joining import FolderJoining, folder_of
from assent.cli.offline.from_folder import bundle_in, folder_of_bundles
from assent.cli.offline.participant import take_invitation, take_part
from assent.cli.offline.prompts import OwnerPrompts
from assent.cli.offline.transfer import Giving, Taking, give, giving_options, take, taking_options
from assent.cli.policy.shown import payee_file_option
from assent.events import Level
from cluster.errors import ClusterError, Refused, UsageError, one_line
from cluster.features.airgap.device.attend import RunOptions
from cluster.features.airgap.device.envelope import (
    AnswerEnvelope,
    BundleEnvelope,
    InvitationEnvelope,
    ServerEnvelope,
    unwrap,
    wrap,
)
from cluster.features.airgap.device.round_trip import rejecting_bad_messages
from cluster.io.presence import exists, is_dir
from cluster.io.storage.datadir import DataDir
from cluster.protocol.keys.seed import Seed
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import NO_ID, SignedMessage
from policy.profile.payee_lists import NO_PAYEES


@click.command(short_help="Verify a bundle and write the answer (air-gapped signer).")
@common
@passphrase_options
@taking_options
@giving_options
@click.option(
    "--policy",
    type=click.Path(path_type=Path),
    help="Profile file to propose as this air-gapped signer's new policy.",
)
@click.option(
    "--older",
    is_flag=True,
    help=(
        "Accept a bundle (exported file or QR codes) that is older than one that this signer has already "
        "processed."
    ),
)
@payee_file_option
def sign(
    call: Call,
    *,
    taking: Taking,
    giving: Giving,
    policy: Path | None,
    older: bool,
    payee_files: tuple[Path, ...],
) -> None:
    """Review and sign a request on the air-gapped signer.

    SOURCE is the bundle (file) from `assent offline export`, or images of its QR codes. Without SOURCE, paste
    the bundle as text. The command verifies it, asks for your approval, and writes an answer for `assent
    offline import`.

    SOURCE may also be a folder. The command then finds this signer's bundle there, and writes the answer beside it.

    If the command is interrupted, run it again with the same bundle; it returns the same signatures.

    If another air-gapped signer must sign after this one, the command locks the keys and waits for a second bundle.
    Leave it running, and do not let the computer sleep.

    \b
    Examples:
      assent offline sign /media/usb
      assent offline sign --camera --qr
    """
    proposal = None
    if policy is not None:
        datadir = call.locate(may_be_pending=True)
        texts = read_profile_files(policy, None, datadir.network, call.output.report)
        proposal = policy_proposal(texts, str(policy))
        warn_of_pitfalls(datadir, texts, call.output.report)
    payees = NO_PAYEES
    if payee_files:
        payees = read_payee_files(payee_files, call.locate(may_be_pending=True).network, call.output.report)
    advised = _advised_folder(taking, giving)
    folder = folder_of_bundles(call, taking)
    if folder is not None and giving == Giving():
        check_folder(folder)
        giving = Giving(folder)
    with holding_nonces() as held:
        wishes = RunOptions(proposal, older, payees, folder=advised, held=held)
        if folder is None:
            _read_and_answer(call, taking, giving, wishes)
        else:
            _answer(call, taking, giving, bundle_in(call, folder), wishes)


@click.command(short_help="Join a new or running wallet (air-gapped signer).")
@common
@passphrase_options
@taking_options
@giving_options
@kdf_memory_option
def join(call: Call, *, taking: Taking, giving: Giving, kdf_memory: int | None) -> None:
    """Join a new or running wallet as an air-gapped signer.

    Joining takes several exchanges with the device that runs `assent start`, or `assent member add` or `replace` with
    --air-gapped. If that command has --out, give the same folder as SOURCE. This command then answers each bundle
    there and waits for the next. If it is interrupted, run it again to resume.

    With a file, QR images or pasted text, it makes one step. Get the first bundle from `assent offline export`, and
    carry each answer to `assent offline import`. The signer may be switched off between steps.

    \b
    Examples:
      assent offline join /media/usb
      assent offline join --camera --qr
    """
    if (folder := folder_of(taking, giving)) is not None:
        FolderJoining(call, folder, kdf_memory).run()
    else:
        _read_and_answer(call, taking, giving, RunOptions(is_joining=True), kdf_memory)


def _advised_folder(taking: Taking, giving: Giving) -> str:
    """Return the folder in which the owner carries files, as a shell word, or a placeholder if none is known."""
    path = giving.out or next((source for source in taking.sources if exists(source)), None)
    return "FOLDER" if path is None else shlex.quote(str(path if is_dir(path) else path.parent))


def _read_and_answer(
    call: Call, taking: Taking, giving: Giving, wishes: RunOptions, kdf_memory: int | None = None
) -> None:
    match unwrap(take(call, taking)):
        case BundleEnvelope(bundle=bundle):
            _answer(call, taking, giving, bundle, wishes)
        case ServerEnvelope() as envelope:
            take_part(call, giving, envelope, kdf_memory)
        case InvitationEnvelope() as envelope:
            take_invitation(call, giving, envelope, kdf_memory)
        case _:
            raise UsageError(
                "this is an air-gapped signer's answer; read it with `assent offline import` on an online device",
                code="wrong-direction",
            )


def _answer(call: Call, taking: Taking, giving: Giving, bundle: SignedMessage, wishes: RunOptions) -> None:
    output = call.output
    is_set_up = wishes.is_joining and load_progress(call.locate(may_be_pending=True), "node", Progress)
    result = _process(call, bundle, wishes)
    if is_set_up and result.answer is not None:
        output.talk(back_line(BundleEnvelope(bundle), AnswerEnvelope(result.answer), "the answer"))
    if result.state == "waiting":
        result = _answer_second_bundle(call, taking, giving, bundle, result, replace(wishes, policy=None))
    output.give(give_answer(call, giving, result), "")
    check_not_refused(result)


def _process(call: Call, bundle: SignedMessage, wishes: RunOptions) -> BundleResult:
    with ExitStack() as cleanup:

        def unlock(datadir: DataDir) -> Seed:
            seed = call.unlock(datadir)
            cleanup.callback(seed.wipe)
            return seed

        owner_for = partial(OwnerPrompts, call.output)
        datadir = call.locate(may_be_pending=True)
        return answer_bundle(datadir, unlock, bundle, wishes, owner_for, call.output.report)


def _answer_second_bundle(
    call: Call,
    taking: Taking,
    giving: Giving,
    bundle: SignedMessage,
    result: BundleResult,
    wishes: RunOptions,
) -> BundleResult:
    """Hand out this signer's nonces, and wait for the bundle that it can sign. A mistake does not end the wait."""
    assert wishes.held is not None  # the nonces are there
    is_due = True
    while result.state == "waiting":
        call = locked(call)
        if is_due:
            give_answer(call, giving, result)
        await_owner(call, wishes.held)
        try:
            newer = _bundle_of_request(call, taking, result.request_id)
            if newer == bundle:
                call.output.talk(
                    "This is the bundle that was already answered, with this answer.", Level.WARNING
                )
            else:
                result = _process(call, newer, wishes)
                bundle = newer
            is_due = True
        except ClusterError as error:
            if not wishes.held.is_waiting():
                raise
            call.output.talk(one_line(str(error)), Level.WARNING)
            is_due = False
    return result


def _bundle_of_request(call: Call, taking: Taking, request_id: bytes) -> SignedMessage:
    if (folder := folder_of_bundles(call, taking)) is not None:
        return bundle_in(call, folder, request_id)
    content = unwrap(take(call, taking))
    with rejecting_bad_messages():
        if isinstance(content, BundleEnvelope) and header_of(content.bundle.letter).request_id == request_id:
            return content.bundle
    raise UsageError(
        f"this is no bundle of request {request_id.hex()[:16]}; read any other in a second window",
        code="wrong-request",
    )


def give_answer(call: Call, giving: Giving, result: BundleResult) -> dict[str, object]:
    """Output the answer to a bundle, if there is one, and return the fields of the command's JSON result."""
    output = call.output
    facts: dict[str, object] = {
        "state": result.state,
        "quorums": result.quorums,
        "addresses": result.first_addresses,
    }
    if result.answer is None:
        unless = "" if result.first_addresses else ", unless you now run `assent refuse`"
        output.talk(f"There is nothing to carry back{unless}.")
    else:
        if result.state == "signed":
            output.talk("Signed.", Level.APPROVAL)
        if result.state == "waiting":
            output.talk(
                "Approved, but not signed yet: another air-gapped signer comes first.", Level.APPROVAL
            )
        output.talk("Next, take the answer to an online device and run: assent offline import")
        if result.state in ("signed", "waiting", "refused") and giving.out is not None and is_dir(giving.out):
            output.talk("A command that waits there for this drive imports it by itself.")
        suffix = "" if result.request_id == NO_ID else f"-{result.request_id.hex()[:8]}"
        facts |= give(
            call, giving, wrap(AnswerEnvelope(result.answer)), f"from-{result.signer}{suffix}.bundle"
        )
    return facts


def check_not_refused(result: BundleResult) -> None:
    """Raise Refused if the bundle had a payment that this device did not sign."""
    if result.state == "refused":
        raise Refused(
            "this device did not sign; run `assent offline import` with its answer on an "
            "online device to inform the nodes",
            code="offline-refused",
        )
