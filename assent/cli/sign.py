"""`assent sign`: ask the nodes to sign a PSBT, show each node's verdict as it comes, write what was signed."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click
from msgspec.structs import replace

from assent._client.derivations import placed
from assent._client.records import wallet_of
from assent._client.session import ClientSession, as_client
from assent._client.values import duration_s
from assent._client.verdicts import Verdicts, outcome_error, report_news, send_used
from assent.cli.call import Call, common, passphrase_options
from assent.cli.intent import read_intent_file
from assent.cli.output import foreign
from assent.cli.psbt_files import PsbtFile, need_free
from cluster.devices.asked import Asked, same_request
from cluster.devices.client_views import ENDED, SigningView
from cluster.devices.replaced import signed_before
from cluster.errors import StateError, UsageError, Waiting
from cluster.messages.kinds import NO_ID, Decision, Request
from cluster.messages.states import Told
from cluster.process.device_connection import ClientConnection, now
from cluster.requests.bad_request import BadRequest
from cluster.requests.confirmation_code import request_words
from cluster.requests.cosign_psbt import with_parts
from cluster.requests.subject import Subject, read_once
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual
from policy.profile.spend_words import describe as describe_spend
from taproot import SignedTransaction
from taproot.swap_fields import without_receipts

__all__ = ["ask", "give_partly", "sign"]


@click.command()
@common
@passphrase_options
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--wallet", default="", help="The wallet (only needed if there are several).")
@click.option("--note", default="", help="A word to the owners; they see it marked as unverified.")
@click.option(
    "--intent",
    type=click.Path(path_type=Path),
    help="The intent that a device signed (`assent intent make`).",
)
@click.option("--leaf", default="", help="The recovery leaf by which to spend (default: the ordinary way).")
@click.option("--swap", default="", metavar="ID", help="Add the proof that it pays this swap's invoice.")
@click.option("--out", type=click.Path(path_type=Path), help="Where to write the signed PSBT.")
@click.option("--tx", is_flag=True, help="Print the finished transaction as hex; a PSBT only with --out.")
@click.option(
    "--timeout", default="10m", show_default=True, help="How long to wait; the same command goes on later."
)
@click.option(
    "--expires", default="24h", show_default=True, help="How long the request may wait for its quorum."
)
def sign(
    call: Call,
    *,
    file: Path,
    wallet: str,
    note: str,
    intent: Path | None,
    leaf: str,
    swap: str,
    out: Path | None,
    tx: bool,
    timeout: str,
    expires: str,
) -> None:
    """Ask the nodes to sign FILE (a PSBT: binary, base64 or hex) and wait for enough of them.

    The same command again, after an interruption, goes on with the same request. Where a participant that is no
    node signs last, the PSBT that is written is for them; `assent psbt import` takes it back.
    """
    timeout_s, life_s = duration_s(timeout, "--timeout"), duration_s(expires, "--expires")
    brought = PsbtFile.read(file)
    signed = None if intent is None else read_intent_file(intent)
    target = out or (None if tx else brought.beside("signed"))
    with as_client(call, pays=True) as client, _refused(file):
        subject = _subject(client, wallet, Request(brought.psbt, note, NO_ID, signed, leaf), swap)
        earlier, unusual = _introduced(client, subject, note)
        verdicts = Verdicts(client.party.need_roster())
        if earlier is not None and earlier.signed is not None:
            call.output.talk("this was signed before; here it is again")
            asked, signatures = earlier.subject, earlier.signed
            final = SignedTransaction(asked.finalise(signatures), asked.spend.txid)
            need_free(target, brought.formed(asked.finish(signatures).psbt))
        elif earlier is not None and earlier.parts:
            view = SigningView(earlier, "cosigning", parts=earlier.parts)
            give_partly(call, view, brought, out, verdicts, unusual)
            return
        else:
            need_free(target)
            view, verdicts = ask(client, subject, earlier, timeout_s, life_s)
            if view.final is None or view.signed is None:
                give_partly(call, view, brought, out, verdicts, unusual)
                return
            asked, signatures, final = view.subject, view.signed, view.final
        if target is not None:
            brought.write(target, asked.finish(signatures).psbt)
            call.output.talk(f"signed PSBT: {target}")
    facts = _signed_facts(asked.request_id, subject, final, target, verdicts)
    call.output.give({**facts, **unusual.facts()}, final.tx.hex() if tx else str(target))


def _proven(client: ClientSession, wallet: Wallet, psbt: bytes, swap: str) -> bytes:
    """With the proof of each known swap, named or not: without it no node would keep the way back."""
    if not swap and not client.party.datadir.coins_file(wallet.wallet_id).exists():
        return psbt
    from assent._client.swap_proofs import proven
    from cluster.walletdb.database import WalletDb
    from cluster.walletdb.swaps import Swaps

    try:
        with WalletDb.opened(client.party.datadir, wallet) as book:
            swaps = Swaps(book)
            return proven(psbt, wallet, swaps, swaps.named(swap) if swap else None)
    except StateError as fault:
        if swap:
            raise
        client.call.output.talk(f"not looked at for swaps: {fault}")
        return psbt


@contextmanager
def _refused(file: Path) -> Iterator[None]:
    """What cannot be read is not worth asking for, and the second reading may find it while the nodes read too."""
    try:
        yield
    except BadRequest as bad:
        raise UsageError(f"{file}: {bad}{send_used(bad.code)}") from None


def _signed_facts(
    request_id: bytes, subject: Subject, final: SignedTransaction, target: Path | None, verdicts: Verdicts
) -> dict[str, object]:
    """What a script is told of a request that is signed."""
    return {
        "request_id": request_id.hex(),
        "wallet": subject.wallet.charter.name,
        "state": "final",
        "txid": final.txid_hex,
        "transaction": final.tx.hex(),
        "psbt": str(target) if target is not None else None,
        "sent_sats": subject.spend.sent_sats,
        "fee_sats": subject.spend.fee_sats,
        "verdicts": verdicts.facts(),
    }


def give_partly(
    call: Call, view: SigningView, brought: PsbtFile, out: Path | None, verdicts: Verdicts, unusual: Unusual
) -> None:
    """All nodes of a quorum signed; write the PSBT for the last signer."""
    subject, target = view.subject, out or brought.beside("cosign")
    charter = subject.wallet.charter
    names = [outsider.name for outsider in charter.outsiders]
    missing = [names[part.participant - charter.n] for part in view.parts if not part.psigs]
    psbt = with_parts(subject, view.parts)
    need_free(out, brought.formed(psbt))
    brought.write(target, psbt)
    leaf = f" --leaf {subject.route.name}" if subject.route.name else ""
    call.output.talk(f"the nodes signed; {', '.join(missing)} signs last: {target}")
    call.output.talk(f"and what comes back: assent psbt import FILE --wallet {charter.name}{leaf}")
    call.output.give(
        {
            "request_id": subject.request_id.hex(),
            "wallet": charter.name,
            "state": "cosigning",
            "waits_for": missing,
            "psbt": str(target),
            "sent_sats": subject.spend.sent_sats,
            "fee_sats": subject.spend.fee_sats,
            "verdicts": verdicts.facts(),
            **unusual.facts(),
        },
        str(target),
    )


def _subject(client: ClientSession, wallet: str, body: Request, swap: str) -> Subject:
    """The request as the nodes will read it, with all that the wallet can add to its PSBT."""
    known = wallet_of(client.book, wallet).wallet
    assert known is not None  # wallet_of gives finished ones only
    bare = placed(client.call, known, body.psbt)
    psbt, identity = _proven(client, known, bare, swap), client.party.part.identity
    subject = read_once(known, replace(body, psbt=psbt), identity)
    before = client.asked_before(subject.spend) if psbt != bare else ()
    # The receipts that we add change with each paid invoice, and the same file must still find its request.
    for asked in before:
        if without_receipts(asked.subject.psbt) == without_receipts(psbt):
            earlier = read_once(known, replace(body, psbt=asked.subject.psbt), identity)
            if same_request(before, earlier, now().wall_ms) is not None:
                return earlier
    return subject


def _introduced(client: ClientSession, subject: Subject, note: str) -> tuple[Asked | None, Unusual]:
    """Show the spend; find the earlier request for it, and what is unusual about it."""
    before = client.asked_before(subject.spend)
    unusual = Unusual.of(subject.spend, signed_before(before, subject.spend))
    _tell_spend(client.call, subject, unusual, note)
    return same_request(before, subject, now().wall_ms), unusual


def _tell_spend(call: Call, subject: Subject, unusual: Unusual, note: str) -> None:
    for line in describe_spend(subject.spend, unusual.replaces):
        call.output.talk(f"  {line}")
    if note:
        call.output.talk(f"  note {foreign(note)}")


def ask(
    client: ClientSession,
    subject: Subject,
    earlier: Asked | None,
    timeout_s: int,
    life_s: int,
    *,
    offline: bool = False,
) -> tuple[SigningView, Verdicts]:
    """Ask, wait, and remember how it ended; an error with its exit code when there is no signature (yet).

    What comes back is final, or all but signed by participants that are no nodes (`parts`). BadRequest when the second
    reading of the PSBT contradicts the first; then nothing is given out, whatever was signed.
    Where an `offline` device is to sign, it waits only until the others have spoken.
    """
    verdicts = Verdicts(client.party.need_roster())
    with client.line() as line:
        view = _said(client, line, subject, earlier, life_s)
        client.call.output.talk(f"  match words: {request_words(view.subject.request_id)}")

        def over() -> bool:
            report_news(client.call.output, verdicts, view)
            if view.state == Told.REJECTED and view.codes == ("request-unknown",):
                view.state = Told.UNSENT  # the coordinator lost it: the very same letter goes again
            # What comes before the answer to its Hello was kept for it, and the signature may follow.
            is_present = line.client.cluster.greeted
            return not view.open or view.hopeless or (offline and is_present and _needs_a_round_trip(view))

        try:
            line.wait(over, timeout_s)
        finally:
            agrees = view.read_again()  # it has done so already, unless nobody answered
            if view.final is None and not view.parts and view.state in ENDED:
                line.send(line.client.give_up(view.subject.request_id, now(), os.urandom(32)))
            if not agrees and view.fault is not None:
                raise view.fault
        heard, silence = line.client.cluster.heard, line.silence
    if view.final is not None or view.parts:
        return view, verdicts
    if offline and view.open and _needs_a_round_trip(view):
        short = view.subject.request_id.hex()[:16]
        asking = ", ".join(verdicts.named(Decision.ASK, Decision.WAIT))
        first = f", once enough of {asking} have approved (assent approve {short})" if asking else ""
        raise Waiting(f"it waits for an offline device{first}: assent offline export {short}")
    raise outcome_error(view, verdicts, silence, heard=heard)


def _needs_a_round_trip(view: SigningView) -> bool:
    """Whether all nodes that are there have spoken, and too few of them approve."""
    there = [seen.verdict for seen in view.nodes.values() if seen.reach != "unreachable"]
    approving = sum(one is not None and one.decision is Decision.APPROVE for one in there)
    return bool(view.nodes) and None not in there and approving < view.subject.route.approvals


def _said(
    client: ClientSession,
    line: ClientConnection,
    subject: Subject,
    earlier: Asked | None,
    life_s: int,
) -> SigningView:
    """The request, written down before it leaves: the earlier one again, or a new one."""
    if earlier is not None:
        client.call.output.talk("asking again for the same request")
        view = SigningView(earlier)
        line.client.signing[earlier.subject.request_id] = view
        return view
    request_id, step = line.client.ask_for(subject, now(), os.urandom(32), life_ms=life_s * 1000)
    client.call.output.talk(f"request {request_id.hex()[:16]}")
    line.send(step)
    return line.client.signing[request_id]
