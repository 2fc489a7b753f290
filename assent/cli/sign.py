"""`assent sign`: ask the nodes to sign a PSBT, show each node's verdict as it comes, write what was signed."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click
from msgspec.structs import replace

from assent._client.derivations import placed
from assent._client.intents import read_intent_file
from assent._client.records import wallet_of
from assent._client.session import ClientSession
from assent._client.signing import SigningResult, obtain_signature
from assent._client.values import duration_s
from assent._client.verdicts import Verdicts, send_used
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client
from assent.cli.output import foreign
from assent.cli.psbt_files import PsbtFile, need_free
from cluster.devices.asked import same_request
from cluster.devices.replaced import signed_before
from cluster.errors import StateError, UsageError
from cluster.messages.kinds import NO_ID, Request
from cluster.process.device_connection import now
from cluster.requests.bad_request import BadRequest
from cluster.requests.cosign_psbt import with_parts
from cluster.requests.subject import Subject, read_once
from cluster.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual
from policy.profile.spend_words import describe as describe_spend
from taproot import SignedTransaction
from taproot.swap_fields import without_receipts

__all__ = ["give_partly", "sign"]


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
        subject = _subject(call, client, wallet, Request(brought.psbt, note, NO_ID, signed, leaf), swap)
        history = client.asked_before(subject.spend)
        unusual = Unusual.of(subject.spend, signed_before(history, subject.spend))
        _tell_spend(call, subject, unusual, note)
        result = obtain_signature(
            client,
            subject,
            timeout_s=timeout_s,
            life_s=life_s,
            history=history,
            before_asking=lambda: need_free(target),
        )
        if result.final is None or result.signed is None:
            give_partly(call, result, brought, out, unusual)
            return
        if target is not None:
            psbt = result.subject.finish(result.signed).psbt
            need_free(target, brought.formed(psbt))
            brought.write(target, psbt)
            call.output.talk(f"signed PSBT: {target}")
    facts = _signed_facts(result.subject.request_id, subject, result.final, target, result.verdicts)
    call.output.give({**facts, **unusual.facts()}, result.final.tx.hex() if tx else str(target))


def _proven(call: Call, client: ClientSession, wallet: Wallet, psbt: bytes, swap: str) -> bytes:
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
        call.output.talk(f"not looked at for swaps: {fault}")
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
    call: Call, result: SigningResult, brought: PsbtFile, out: Path | None, unusual: Unusual
) -> None:
    """All nodes of a quorum signed; write the PSBT for the last signer."""
    subject, verdicts, target = result.subject, result.verdicts, out or brought.beside("cosign")
    charter = subject.wallet.charter
    names = [outsider.name for outsider in charter.outsiders]
    missing = [names[part.participant - charter.n] for part in result.parts if not part.psigs]
    psbt = with_parts(subject, result.parts)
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


def _subject(call: Call, client: ClientSession, wallet: str, body: Request, swap: str) -> Subject:
    """The request as the nodes will read it, with all that the wallet can add to its PSBT."""
    known = wallet_of(client.book, wallet).wallet
    assert known is not None  # wallet_of gives finished ones only
    bare = placed(client.progress, known, body.psbt)
    psbt, identity = _proven(call, client, known, bare, swap), client.party.part.identity
    subject = read_once(known, replace(body, psbt=psbt), identity)
    before = client.asked_before(subject.spend) if psbt != bare else ()
    # The receipts that we add change with each paid invoice, and the same file must still find its request.
    for asked in before:
        if without_receipts(asked.subject.psbt) == without_receipts(psbt):
            earlier = read_once(known, replace(body, psbt=asked.subject.psbt), identity)
            if same_request(before, earlier, now().wall_ms) is not None:
                return earlier
    return subject


def _tell_spend(call: Call, subject: Subject, unusual: Unusual, note: str) -> None:
    for line in describe_spend(subject.spend, unusual.replaces):
        call.output.talk(f"  {line}")
    if note:
        call.output.talk(f"  note {foreign(note)}")
