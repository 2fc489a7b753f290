"""The inbox in the terminal of an air-gapped signer."""

from __future__ import annotations

import shlex
from functools import partial
from pathlib import Path

from assent._device.airgap.answering import BundleResult, answer_bundle
from assent._device.airgap.signer import open_signer
from assent._device.approving.approvals import text_to_sign
from assent._device.inbox.at_signer import SignerInbox
from assent.cli.common.call import Call
from assent.cli.common.output import Output
from assent.cli.drive.removable_media import check_folder
from assent.cli.entry_rows import to_answer, to_stop
from assent.cli.inbox.reply import Reply
from assent.cli.inbox.rows import matter_rows, print_inbox
from assent.cli.member.screens import change_text
from assent.cli.offline.prompts import OwnerPrompts
from assent.cli.offline.signing import check_not_refused, give_answer
from assent.cli.offline.transfer import Giving, Taking, take
from assent.cli.request_rows import origin_row, spend_rows_of, with_levels
from assent.events import Level
from cluster.admin.control.pending import RequestShown, WalletProposed
from cluster.admin.dates import local_date
from cluster.errors import ClusterError, Refused, UsageError, one_line
from cluster.features.airgap.device.attend import RunOptions
from cluster.features.airgap.device.envelope import BundleEnvelope, unwrap
from cluster.protocol.keys.seed import Seed

__all__ = ["answer", "show"]

_NEXT_BUNDLE = "have an online device's owner export a bundle{}, and run `assent offline sign` with it here"


def show(call: Call) -> None:
    """Print what earlier bundles brought, and what still waits for the owner."""
    output = call.output
    with open_signer(call.locate(may_be_pending=True), call.unlock, output.report) as signer:
        inbox = SignerInbox(signer, output.report)
        listed = inbox.listed()
        texts = {
            matter.id: _bundled_text(output, matter, inbox.bundle_of(matter))
            for matter in listed.pending
            if isinstance(matter, RequestShown | WalletProposed)
        }
    members = listed.members
    assert members is not None  # a signer reads them from its own records
    unsigned = [
        f"{change_text(change, with_advice=False)}\n{to_stop(change.id, None)}"
        for change in members.changes
        if members.me in set(change.approved) - set(change.signed) and change.end and not change.needs_answer
    ]
    print_inbox(output, listed, texts, unsigned)
    output.talk(f"This signer knows only what bundles have brought. For news, {_NEXT_BUNDLE.format('')}.")


def _bundled_text(output: Output, matter: RequestShown | WalletProposed, bundle: Path | None) -> str:
    """Return an entry that needs its bundle. A payment has no status, since the others' answers are in there."""
    if isinstance(matter, RequestShown):
        rows = [f"request {matter.id}", *([] if matter.proof else [origin_row(matter)])]
        lines = with_levels(spend_rows_of(matter, lists_all=output.verbose), matter.warnings or ())
        rows += (output.styled(output.amounts(row), level) for row, level in lines)
        rows.append(f"  match words: {matter.match_words}")
    else:
        rows = [text for text, _ in matter_rows(matter, ())]
    if bundle is None:
        rows.append(
            f"  to answer: `assent offline sign` with its bundle, by {local_date(matter.expires_at_ms)}"
        )
    else:
        rows += [
            to_answer(matter.id, matter.expires_at_ms),
            "  both write a file here or into `--out FOLDER`, which an online device must import by then",
            f"  for QR codes instead: `assent offline sign {one_line(shlex.quote(str(bundle)))} --qr`",
        ]
    return "\n".join(rows)


def answer(call: Call, reply: Reply) -> None:
    """Store the owner's answer. An approval is always asked for at the terminal, as when a bundle is read."""
    output, datadir = call.output, call.locate(may_be_pending=True)
    if reply.out is not None:
        check_folder(reply.out)
    seed = call.unlock(datadir)
    with open_signer(datadir, lambda _: seed, output.report) as signer:
        inbox = SignerInbox(signer, output.report)
        if reply.lacks_id:
            reply = reply.for_only(inbox.listed().waiting_ids())
        entry = inbox.find(reply.typed_id)
        reply.check_message(text_to_sign(entry))
        bundle = inbox.bundle_of(entry)
        approved: bool | None = False
        if not reply.approves:
            inbox.refuse(entry)  # first, so that it holds even if the bundle can no longer be read
        elif bundle is None:
            approved = inbox.ask(entry, OwnerPrompts(output, signer), reply.payee_files)
        cancellation = inbox.cancellation(entry) if approved is False else None
    if approved is None:
        raise Refused("not approved; nothing was changed", code="not-confirmed")
    result, facts = None, {}
    if cancellation is not None:
        try:
            facts = give_answer(call, Giving(reply.out), cancellation)
        except ClusterError as error:
            output.talk(f"no answer was written: {one_line(str(error))}", Level.WARNING)
    if bundle is not None:
        try:
            result = _read_again(call, seed, bundle, rejects=not reply.approves)
            approved, facts = result.state == "signed", give_answer(call, Giving(reply.out), result)
        except ClusterError as error:
            if reply.approves:
                raise
            output.talk(f"no answer was written: {one_line(str(error))}", Level.WARNING)
    word, level = ("approved", Level.APPROVAL) if approved else ("refused", Level.REFUSAL)
    output.give({"id": entry.id, "answer": word, **facts}, output.styled(f"{word} {entry.id}", level))
    if result is not None and reply.approves:
        check_not_refused(result)
    if not facts:
        how = _NEXT_BUNDLE.format(
            f" (offline export {entry.id[:16]})" if isinstance(entry, RequestShown) else ""
        )
        output.talk(f"The other devices do not know this yet. To tell them, {how}.", Level.WARNING)
    elif not approved:
        copy = (
            "" if reply.out else f"copy {one_line(str(Path(str(facts['file'])).absolute()))} to the drive, "
        )
        output.talk(
            f"For the other devices, this counts only once it is imported: {copy}carry the drive back, "
            "and run `assent offline import FOLDER` there.",
            Level.WARNING,
        )


def _read_again(call: Call, seed: Seed, file: Path, *, rejects: bool) -> BundleResult:
    envelope = unwrap(take(call, Taking((file,))))
    if not isinstance(envelope, BundleEnvelope):
        raise UsageError(f"{file} was altered; export the payment again", code="invalid-bundle")
    datadir, owner = call.locate(may_be_pending=True), partial(OwnerPrompts, call.output, rejects=rejects)
    return answer_bundle(datadir, lambda _: seed, envelope.bundle, RunOptions(), owner, call.output.report)
