"""Sign and broadcast a rescue when no coordinator is available. The nodes connect to this device instead."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from assent._client.backend.sync_progress import SyncProgress
from assent._client.events import SpendPrepared
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.driving.broadcasting import forget_evicted
from assent._client.payments.results.results import Outcome, payment_info
from assent._client.rescue.events import (
    ApprovalsNeeded,
    PhonesInvited,
    RescueBroadcast,
    RescueListening,
    RescueNotBroadcast,
)
from assent._client.rescue.rescue import SignedRescue, node_names, rescue_planner
from assent._client.rescue.sweep import RescuedWallet
from assent._client.signing.errors import outcome_error
from assent._client.signing.events import RequestSent
from assent._client.signing.phones import known_phones
from assent._client.signing.signing import SigningResult
from assent._client.signing.verdicts import Verdicts, report_news
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import Progress
from chain.source import ChainFault, ChainTx, NoEvidence
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, ConfigError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.main.rescue_connection import RescueConnection
from cluster.process.party import read_own_part
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.members.copies import newest_roster
from cluster.protocol.messages.kinds import NO_ID, Request, SignedMessage
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import read_once
from cluster.protocol.wallets.wallet import Wallet

if TYPE_CHECKING:
    from cluster.features.phone.gateway.address import GatewayAddress
    from cluster.process.settings.gateway_config import AppGateway

__all__ = ["PhoneAccess", "finish_without_coordinator", "sign_without_coordinator"]


_REQUEST_LIFE_S = 24 * 3600


@dataclass(frozen=True, slots=True)
class PhoneAccess:
    """Where the gateway of a rescue listens: at `address` for the web page, which `link` leads there, and at `app`."""

    address: GatewayAddress | None = None
    link: str = ""
    app: AppGateway | None = None


def sign_without_coordinator(
    datadir: DataDir,
    unlock: Callable[[DataDir], Seed],
    rescued: RescuedWallet,
    psbt: bytes,
    listen: str,
    timeout_s: int,
    progress: Progress,
    phones: PhoneAccess | None = None,
) -> SigningResult:
    """Have the nodes sign an emergency sweep of a wallet when no coordinator is available.

    This device acts as the coordinator, and the nodes connect to it at the endpoint `listen`. The result holds
    the final transaction. If an external co-signer has yet to sign, it holds the nodes' partial signatures
    instead.
    """
    from cluster.io.transport import check_endpoint

    check_endpoint(listen, listen=True)
    config, roster, wallet = read_config(datadir), newest_roster(rescued.backup), rescued.wallet
    _check_request(wallet, psbt)
    keys = unlock(datadir).keys(config.network)
    identity = read_own_part(datadir, config).identity
    if keys.identity().public != identity or not roster.standing(identity).may_act:
        raise ConfigError(f"{datadir.path}: this device is not in the wallet's cluster", code="not-in-roster")
    nodes = node_names(wallet, roster)
    with RescueConnection(rescued.backup, roster, wallet, keys, listen) as connection:
        links = [""] if phones is None else _open_gateway(connection, phones, keys)
        progress(
            RescueListening(
                connection.where, config.name, nodes, tuple(person.name for person in roster.people)
            )
        )
        for link in links:
            progress(PhonesInvited(link))
        subject = connection.ask(psbt, _REQUEST_LIFE_S * 1000)
        progress(SpendPrepared(subject.spend))
        progress(ApprovalsNeeded(nodes))
        progress(RequestSent(subject.request_id))
        view, verdicts = _followed(connection, timeout_s, progress, known_phones(datadir))
    if view.final is None and not view.parts:
        raise outcome_error(view, verdicts, listen, heard=True)
    return SigningResult.of(view, verdicts)


def _open_gateway(connection: RescueConnection, phones: PhoneAccess, keys: Keys) -> list[str]:
    """Let phones connect, and return their links. The app's pin derives from `keys`, so a repeated rescue keeps it."""
    from cluster.features.pairing.protocol.gateway import APP_PAGE, GatewayLink
    from cluster.features.phone.gateway.app_key import AppKey
    from cluster.main.app_listener import app_listener

    listeners = [] if phones.address is None else [(phones.address, phones.link)]
    if phones.app is not None:
        address = app_listener(phones.app, AppKey(keys.gateway_key()))
        listeners.append((address, str(GatewayLink(APP_PAGE, address.pinned))))
    connection.open_gateway([address for address, _ in listeners])
    return [link for _, link in listeners]


def _followed(
    connection: RescueConnection, timeout_s: int, progress: Progress, phones: Sequence[str]
) -> tuple[SigningView, Verdicts]:
    """Report the nodes' answers until the rescue ends, and start afresh if other nodes turn out to hold the wallet."""

    def fresh() -> tuple[SigningView, Verdicts]:
        assert connection.subject is not None
        request = ClientRequest(connection.subject, SignedMessage(b"", b""), connection.machine.expires_at_ms)
        view = SigningView(request, "open", nodes=connection.nodes)
        return view, Verdicts(connection.machine.roster, phones)

    view, verdicts = fresh()

    def look() -> None:
        nonlocal view, verdicts
        if view.subject is not connection.subject:
            view, verdicts = fresh()
            listed = node_names(view.subject.wallet, connection.machine.roster)
            progress(ApprovalsNeeded(listed))
        report_news(progress, verdicts, view)

    connection.wait(look, timeout_s)
    connection.tell(view)
    return view, verdicts


def finish_without_coordinator(
    datadir: DataDir, wallet: Wallet, signed: SigningResult, rate_kvb: int | None, progress: Progress
) -> SignedRescue:
    """Broadcast a rescue that was signed without a coordinator. A client also records it as a payment."""
    final = signed.final
    assert final is not None
    is_broadcast, info = _broadcast(datadir, wallet, final.tx, progress), None
    if read_config(datadir).role == "client":
        # Nothing may keep the signed transaction from the user. Once mined, it is imported as a payment anyway.
        with (
            suppress(ClusterError),
            open_wallet(progress, datadir, KnownWallet(wallet, wallet.next_indexes)) as own,
        ):
            payment_id = rescue_planner(own, signed.subject.psbt, rate_kvb).record_signed(final.tx).payment.id
            own.ledger.index.store_evidence(final.txid, "", has_evidence=is_broadcast)
            if is_broadcast:
                forget_evicted(own.ledger, frozenset(coin.outpoint for coin in signed.subject.spend.inputs))
            state = refresh(own.ledger, payment_id)
            info = payment_info(own.ledger, state, state.payments[payment_id])
    outcome = Outcome.PAID if is_broadcast else Outcome.PENDING
    verdicts = signed.verdicts.summary()
    return SignedRescue(wallet.charter.name, final.txid_hex, final.tx, is_broadcast, verdicts, info, outcome)


def _broadcast(datadir: DataDir, wallet: Wallet, transaction: bytes, progress: Progress) -> bool:
    """Broadcast and store a signed rescue sweep. Return False if that fails and the user must broadcast it."""
    config = read_config(datadir)
    try:
        backend = connect_backends(
            datadir.headers_file, config.network, config.chain, config.socks, SyncProgress(progress)
        )
        try:
            backend.sender(is_urgent=True).send(transaction)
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
