"""Exchange PSBTs with an external co-signer, such as a hardware wallet.

The co-signer first adds its nonces to the PSBT. The nodes then sign, and the co-signer signs last.

Every function raises PsbtRefused if the PSBT is malformed or does not spend the wallet's coins.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass

from assent._client.backups.backups import export_backup
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.keeping import keep
from assent._client.psbt.derivations import with_derivations
from assent._client.session import ClientSession
from assent._client.signing.events import CoordinatorNotNotified
from assent.events import Progress
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.errors import NoQuorum, PeerError, Refused, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.device_connection import now
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import newest_roster, open_backup
from cluster.protocol.messages.kinds import Cosigned
from cluster.protocol.records.journal import FinalRecord
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.cosign_psbt import answer_in, joined_in, prepared, script_parts
from cluster.protocol.requests.subject import Signed, ended
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.charter_summary import participant_names
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Blame
from cluster.protocol.wallets.wallet import Wallet
from taproot import FinalTransaction, Spend, finish, read_spend, signing_tasks, strip

__all__ = ["ExportedPsbt", "ImportedPsbt", "export_psbt", "import_on_client", "import_on_node"]

_NOTIFY_TIMEOUT_S = 10


@dataclass(frozen=True, slots=True)
class ExportedPsbt:
    """A PSBT that is ready for an external co-signer, with the names of its wallet and of the signing quorum."""

    psbt: bytes
    wallet: str
    signers: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ImportedPsbt:
    """A finished and verified transaction, with the name of its wallet."""

    final: FinalTransaction
    wallet: str


def export_psbt(
    datadir: DataDir, wallet_name: str, psbt: bytes, leaf: str, signers: Sequence[str], progress: Progress
) -> ExportedPsbt:
    """Prepare a PSBT for an external co-signer, such as a hardware wallet.

    The fields that the co-signer needs are added, and old nonces and signatures are removed.

    Args:
        leaf: the name of the recovery script path to spend through, or "" for a normal spend.
        signers: the names of everyone who will sign. If empty, the first valid set with a co-signer is
            used.
    """
    wallet, roster = _load_wallet(datadir, wallet_name)
    route, names = _route(wallet, leaf), participant_names(wallet.charter, roster)
    quorum = _quorum(wallet, route, names, signers)
    unsigned = with_derivations(progress, wallet, strip(psbt))
    exported = prepared(unsigned, wallet, _spend(unsigned, wallet, route), route, quorum)
    return ExportedPsbt(exported, wallet.charter.name, tuple(names[index] for index in sorted(quorum)))


def import_on_node(
    datadir: DataDir, wallet_name: str, psbt: bytes, leaf: str, progress: Progress
) -> ImportedPsbt:
    """Turn a fully signed PSBT into a final transaction, on a node's or coordinator's device.

    The running process only supplies the wallet's public data. No node is told about the transaction.
    """
    wallet, roster = _load_wallet(datadir, wallet_name)
    route = _route(wallet, leaf)
    spend = _spend(with_derivations(progress, wallet, strip(psbt)), wallet, route)
    return ImportedPsbt(_finish_from_psbt(wallet, roster, route, spend, psbt), wallet.charter.name)


def import_on_client(client: ClientSession, wallet_name: str, psbt: bytes, leaf: str) -> ImportedPsbt:
    """Turn a PSBT that an external co-signer has signed into a final transaction, on a client.

    If the nodes signed this transaction at this client's request, store it and tell the nodes that it is
    complete.
    """
    wallet = wallet_of(client.book, wallet_name).wallet
    assert wallet is not None  # wallet_of returns only finished wallets
    route = _route(wallet, leaf)
    spend = _spend(with_derivations(client.progress, wallet, strip(psbt)), wallet, route)
    requests = [
        request
        for request in client.asked_before(spend)
        if request.parts
        and request.subject.spend.unsigned_tx == spend.unsigned_tx
        and request.subject.route.name == route.name
    ]
    if requests:
        return ImportedPsbt(_finish_request(client, requests, psbt), wallet.charter.name)
    return ImportedPsbt(
        _finish_from_psbt(wallet, client.party.need_roster(), route, spend, psbt), wallet.charter.name
    )


def _load_wallet(datadir: DataDir, name: str) -> tuple[Wallet, Roster]:
    """Return a wallet and its roster, even if some owner has not confirmed a backup yet."""
    if read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            wallet = wallet_of(wallets_of_client(party), name).wallet
            assert wallet is not None  # wallet_of returns only finished wallets
            return wallet, party.need_roster()
    backup, wallet = open_backup(export_backup(datadir, name).content)
    return wallet, newest_roster(backup)


def _route(wallet: Wallet, leaf: str) -> Route:
    route = wallet.routes.get(leaf)
    if route is None:
        leaves = ", ".join(name for name in wallet.routes if name) or "none"
        raise UsageError(f"--leaf: the wallet has no leaf {leaf}; its leaves: {leaves}", code="unknown-leaf")
    return route


def _quorum(wallet: Wallet, route: Route, names: tuple[str, ...], signers: Sequence[str]) -> frozenset[int]:
    """Convert the names in `signers` to participant indexes. Raise UsageError if they cannot sign together.

    If `signers` is empty, choose the first valid set, preferring a set with an external co-signer.
    """
    quorums = route.quorums or (frozenset(range(wallet.charter.t)),)
    if not signers:
        with_external = [quorum for quorum in quorums if quorum - route.nodes]
        return (with_external or list(quorums))[0]
    for signer in signers:
        if signer not in names:
            raise UsageError(
                f"--with: {signer} is not a participant of this wallet ({', '.join(names)})",
                code="unknown-participant",
            )
    chosen = frozenset(names.index(signer) for signer in signers)
    if not route.admits(chosen):
        valid = "; ".join(", ".join(names[index] for index in sorted(quorum)) for quorum in quorums)
        raise UsageError(
            f"--with: {', '.join(signers)} is not a quorum; choose one of: {valid}", code="invalid-quorum"
        )
    return chosen


def _spend(psbt: bytes, wallet: Wallet, route: Route) -> Spend:
    return read_spend(
        psbt, wallet.public, next_receive=wallet.next_receive, next_change=wallet.next_change, leaf=route.leaf
    )


def _finish_from_psbt(
    wallet: Wallet, roster: Roster, route: Route, spend: Spend, psbt: bytes
) -> FinalTransaction:
    """Build the final transaction using only the signatures in `psbt`.

    This is used when this device has no stored signing request for the transaction.
    """
    if not route.approvals and not route.group.uses_nonces:
        tasks = signing_tasks(strip(psbt), spend, wallet.public, route.leaf)
        signatures = {
            part.participant: part.psigs for part in script_parts(route, wallet, spend, tasks, psbt)
        }
        if len(signatures) < route.least:
            raise NoQuorum(
                f"the PSBT has {len(signatures)} of {route.least} signatures that this leaf needs",
                code="signatures-missing",
            )
        chosen = dict(sorted(signatures.items())[: route.least])
        return finish(strip(psbt), spend, tasks, route.group.aggregate((), chosen, tasks))
    try:
        aggregated = joined_in(wallet, spend, route, psbt)
    except Blame as blame:
        raise _invalid_signature(wallet, roster, blame) from None
    if aggregated is None:
        raise UsageError(
            "the PSBT lacks the signatures of the nodes or of the co-signer; run `assent sign` on the PSBT with the "
            "co-signer's nonces, and have the co-signer sign the result",
            code="signatures-missing",
        )
    return finish(strip(psbt), spend, *aggregated)


def _invalid_signature(wallet: Wallet, roster: Roster, blame: Blame) -> Refused:
    names = participant_names(wallet.charter, roster)
    culprits = ", ".join(names[index] for index in blame.culprits)
    return Refused(
        f"cannot finish the transaction: the signature of {culprits} is not valid", code="invalid-signature"
    )


def _finish_request(
    client: ClientSession, requests: Sequence[ClientRequest], psbt: bytes
) -> FinalTransaction:
    """Combine the co-signer's signatures in `psbt` with the nodes' partial signatures into a final transaction.

    The nodes' signatures come from the stored `requests`, which are tried newest first. The transaction is
    stored, and then the coordinator is notified.
    """
    failure = Refused(
        "cannot finish the transaction: the co-signer has not signed it yet", code="signatures-missing"
    )
    for request in reversed(requests):
        try:
            cosigned = answer_in(request.subject, request.parts, psbt)
            signed = ended(request.subject, request.parts, cosigned)
            final = request.subject.finish(signed)
        except Blame as blame:
            failure = _invalid_signature(request.subject.wallet, client.party.need_roster(), blame)
        except BadRequest as error:
            if error.code != "cosign-parts":
                failure = Refused(f"cannot finish the transaction: {error}", code="invalid-psbt")
        else:
            _store(client, request, signed, final)
            # A rescue never waits for the store, nor does a cancellation or a refund, which pay only this wallet.
            if request.subject.spend.outputs_to_others and not request.subject.claims_rescue:
                keep(client.party)
            _notify_coordinator(client, request, cosigned)
            return final
    raise failure


def _store(client: ClientSession, request: ClientRequest, signed: Signed, final: FinalTransaction) -> None:
    subject = request.subject
    record = FinalRecord(
        now().wall_ms, subject.request_id, signed.signatures, signed.signers, final.tx, *subject.next_indexes
    )
    client.party.append_records(record, wallet_id=subject.wallet.wallet_id)
    client.book.apply(record, subject.wallet.wallet_id)
    request.apply(record)


def _notify_coordinator(client: ClientSession, request: ClientRequest, cosigned: Cosigned) -> None:
    """Send an external co-signer's signatures to the coordinator, so that the nodes can close the signing
    request.

    A failure only causes a warning, because the transaction is already valid.
    """
    request_id = request.subject.request_id
    try:
        with client.line() as connection:
            view = SigningView(request, state="cosigning", parts=request.parts)
            connection.client.signing[request_id] = view
            connection.send(connection.client.cosign(request_id, cosigned, now(), os.urandom(32)))
            is_acknowledged = connection.wait(lambda: view.final is not None, _NOTIFY_TIMEOUT_S)
    except PeerError:
        is_acknowledged = False
    if not is_acknowledged:
        client.progress(CoordinatorNotNotified())
