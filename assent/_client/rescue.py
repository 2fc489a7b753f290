"""Sign and broadcast a rescue: an emergency sweep of a wallet to an address that its policies name in advance."""

from __future__ import annotations

from collections.abc import Callable

from assent._client.events import SpendPrepared
from assent._client.rescue_events import ApprovalsNeeded, RescueBroadcast, RescueListening, RescueNotBroadcast
from assent._client.rescue_sweep import RescuedWallet
from assent._client.session import ClientSession
from assent._client.signing import SigningResult, obtain_signature
from assent._client.signing_events import RequestSent
from assent._client.sync_progress import SyncProgress
from assent._client.verdicts import Verdicts, gap_limit_advice, outcome_error, report_news
from assent.events import Progress
from chain.source import ChainFault, ChainTx, NoEvidence
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.devices.replaced import signed_before
from cluster.errors import ConfigError, UsageError, Waiting
from cluster.keys.seed import Seed
from cluster.messages.kinds import NO_ID, Request, SignedMessage
from cluster.process.config import read_config
from cluster.process.party import read_own_part
from cluster.process.rescue_connection import RescueConnection
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import read_once
from cluster.roster.roster import Roster
from cluster.storage.datadir import DataDir
from cluster.walletdb.backends import connect_backends
from cluster.walletdb.database import WalletDb
from cluster.wallets.wallet import Wallet

__all__ = ["broadcast_rescue", "sign_with_coordinator", "sign_without_coordinator"]

_REQUEST_LIFE_S = 24 * 3600


def sign_with_coordinator(
    client: ClientSession, wallet: Wallet, psbt: bytes, timeout_s: int
) -> SigningResult:
    """Get a rescue (emergency sweep) signed through the coordinator, and return the finished transaction.

    Raise Waiting if an external co-signer must sign too. See `obtain_signature` for other errors.
    """
    approvals = ApprovalsNeeded(_node_names(wallet, client.party.need_roster()))
    try:
        subject = read_once(wallet, Request(psbt, "rescue", NO_ID), client.party.part.identity)
        history = client.asked_before(subject.spend)
        client.progress(SpendPrepared(subject.spend, tuple(signed_before(history, subject.spend))))
        result = obtain_signature(
            client,
            subject,
            timeout_s=timeout_s,
            life_s=_REQUEST_LIFE_S,
            history=history,
            before_asking=lambda: client.progress(approvals),
        )
    except BadRequest as error:
        raise UsageError(
            f"the rescue transaction is invalid: {error}{gap_limit_advice(error.code)}", code="invalid-psbt"
        ) from None
    if result.final is None:
        raise Waiting(
            "an external co-signer must sign too; write the PSBT with --out, and request it with `assent sign`",
            code="cosigner-needed",
        )
    return result


def sign_without_coordinator(
    datadir: DataDir,
    unlock: Callable[[DataDir], Seed],
    rescued: RescuedWallet,
    psbt: bytes,
    listen: str,
    timeout_s: int,
    progress: Progress,
) -> SigningResult:
    """Have the nodes sign an emergency sweep of a wallet when no coordinator is available.

    This device acts as the coordinator, and the nodes connect to it at the endpoint `listen`. The result holds
    the final transaction. If an external co-signer has yet to sign, it holds the nodes' partial signatures
    instead.
    """
    from cluster.transport import check_endpoint

    check_endpoint(listen, listen=True)
    config, roster, wallet = read_config(datadir), rescued.backup.read_roster(), rescued.wallet
    _check_request(wallet, psbt)
    keys = unlock(datadir).keys(config.network)
    identity = read_own_part(datadir, config).identity
    if keys.identity().public != identity or not roster.role_of(identity):
        raise ConfigError(f"{datadir.path}: this device is not in the wallet's roster", code="not-in-roster")
    verdicts, nodes = Verdicts(roster), _node_names(wallet, roster)
    with RescueConnection(rescued.backup.roster, roster, wallet, keys, listen) as connection:
        progress(
            RescueListening(
                connection.where, config.name, nodes, tuple(person.name for person in roster.people)
            )
        )
        subject = connection.ask(psbt, _REQUEST_LIFE_S * 1000)
        progress(SpendPrepared(subject.spend))
        progress(ApprovalsNeeded(nodes))
        progress(RequestSent(subject.request_id))
        view = SigningView(ClientRequest(subject, SignedMessage(b"", b""), 0), "open", nodes=connection.nodes)
        connection.wait(lambda: report_news(progress, verdicts, view), timeout_s)
        connection.tell(view)
    if view.final is None and not view.parts:
        raise outcome_error(view, verdicts, listen, heard=True)
    return SigningResult.of(view, verdicts)


def broadcast_rescue(datadir: DataDir, wallet: Wallet, transaction: bytes, progress: Progress) -> bool:
    """Broadcast and record a signed rescue sweep. Return False if that fails and the user must broadcast it."""
    config = read_config(datadir)
    try:
        backend = connect_backends(
            datadir.headers_file, config.network, config.chain, config.socks, SyncProgress(progress)
        )
        try:
            backend.send(transaction)
        finally:
            backend.close()
    except ChainFault as fault:
        progress(RescueNotBroadcast(str(fault), is_uncertain=isinstance(fault, NoEvidence)))
        return False
    with WalletDb.opened(datadir, wallet) as database:
        database.take([ChainTx.read(transaction)])
    progress(RescueBroadcast())
    return True


def _check_request(wallet: Wallet, psbt: bytes) -> None:
    """Raise UsageError for a PSBT that the nodes would reject as invalid."""
    try:
        read_once(wallet, Request(psbt, "rescue", NO_ID), NO_ID)
    except BadRequest as error:
        hint = "; write the PSBT with --out, and give the co-signer's reply to --psbt" * (
            error.code == "cosigner-nonces"
        )
        raise UsageError(
            f"the nodes would refuse this transaction: {error}{hint}", code="invalid-psbt"
        ) from None


def _node_names(wallet: Wallet, roster: Roster) -> tuple[str, ...]:
    return tuple(roster.name_of(member.identity) for member in wallet.charter.members)
