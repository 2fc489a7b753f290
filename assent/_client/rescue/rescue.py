"""Sign and broadcast a rescue: an emergency sweep of a wallet to an address that its policies name in advance."""

from __future__ import annotations

import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING

from assent._client.backend.sync_progress import SyncProgress
from assent._client.events import SpendPrepared
from assent._client.payment_state.refused_coins import COIN_FROZEN, refusal_codes
from assent._client.payment_state.rules.model import Payment
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.drafting.frozen_coins import find_frozen_coins
from assent._client.payments.driving.broadcasting import forget_evicted
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.given import GivenPlanner
from assent._client.payments.planning.plan import Plan
from assent._client.payments.repeats.other_clients import look_during_rescue, taken_coins
from assent._client.payments.results.results import Outcome, PaymentInfo, payment_info
from assent._client.rescue.coins import Group, was_too_dear
from assent._client.rescue.events import (
    ApprovalsNeeded,
    PhonesInvited,
    RescueBroadcast,
    RescueListening,
    RescueNotBroadcast,
)
from assent._client.rescue.sweep import Part, RescuedWallet, RescueOrder, Sweep, sweep_of_wallet
from assent._client.signing.errors import outcome_error
from assent._client.signing.events import RequestSent
from assent._client.signing.phones import known_phones
from assent._client.signing.remedies import gap_limit_advice
from assent._client.signing.signing import SigningResult
from assent._client.signing.verdicts import NodeVerdict, Verdicts, report_news
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import Progress
from chain.source import ChainFault, ChainTx, NoEvidence
from cluster.devices.asked import ClientRequest
from cluster.devices.client_views import SigningView
from cluster.errors import ClusterError, ConfigError, Refused, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.backends import connect_backends
from cluster.io.walletdb.database import WalletDb
from cluster.main.rescue_connection import RescueConnection
from cluster.process.party import read_own_part
from cluster.process.settings.config import read_config
from cluster.protocol.keys.seed import Keys, Seed
from cluster.protocol.members.copies import newest_roster
from cluster.protocol.messages.kinds import NO_ID, Request, SignedMessage
from cluster.protocol.records.client.payments import PaymentKind, StopReason
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import read_once
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from taproot import OutPoint

if TYPE_CHECKING:
    from cluster.features.phone.gateway.address import GatewayAddress
    from cluster.process.settings.gateway_config import AppGateway

__all__ = [
    "PhoneAccess",
    "RescueRun",
    "SignedRescue",
    "finish_without_coordinator",
    "sign_without_coordinator",
]

_REQUEST_LIFE_S = 24 * 3600
_MOST_PLANS = 4


@dataclass(frozen=True, slots=True)
class SignedRescue:
    """A signed rescue. Unless `is_broadcast`, the user must broadcast `transaction`. A node keeps no `payment`."""

    wallet: str
    txid: str
    transaction: bytes
    is_broadcast: bool
    verdicts: tuple[NodeVerdict, ...]
    payment: PaymentInfo | None
    outcome: Outcome


@dataclass(frozen=True, slots=True)
class PhoneAccess:
    """Where the gateway of a rescue listens: at `address` for the web page, which `link` leads there, and at `app`."""

    address: GatewayAddress | None = None
    link: str = ""
    app: AppGateway | None = None


@dataclass(slots=True)
class RescueRun:
    """One run of a rescue through a coordinator. Each transaction is a payment, and none holds up another.

    `sweep` and `signed` say how far the run has come, also after an error.
    """

    order: RescueOrder
    sweep: Sweep
    signed: dict[frozenset[OutPoint], SignedRescue] = field(default_factory=dict)
    _errors: dict[Part, ClusterError] = field(default_factory=dict)
    _plans: dict[Part, Plan] = field(default_factory=dict)
    _has_rivals: bool | None = None

    def run(self, command: PaymentCommand) -> None:
        """Record the transactions, or resume them, and have them signed and broadcast.

        Raise the error of the first that is not signed: Waiting if an external co-signer must sign too, and see
        `PaymentCommand.settle` for others.
        """
        wallet = command.wallet
        for plans_left in reversed(range(_MOST_PLANS)):
            if not self._drive(command, may_plan=bool(plans_left)):
                break
        errors = [(part, self._errors[part]) for part in self.sweep.parts if part in self._errors]
        for part, error in errors:
            if self._has_failed(wallet, part):
                self.sweep = self.sweep.without(part, f"was not rescued: {error}")
        for part, error in errors:
            if not (self.signed and part.group is Group.REFUSED and isinstance(error, Refused)):
                command.payment_id = self._plans[part].payment.id if part in self._plans else None
                raise error

    def _drive(self, command: PaymentCommand, *, may_plan: bool) -> bool:
        """Drive the sweep until the deadline. Return True if a new sweep has taken its place instead."""
        wallet, self._errors, self._plans = command.wallet, {}, {}
        self._instruct(command)
        unsigned = list(self._plans)
        is_shared = bool(unsigned) and command.unlock().party.need_roster().has_had_several_clients
        # The owners get all requests before the command waits for any of them, or for the other clients' payments.
        for waits in (False, True) if len(unsigned) > 1 or is_shared else (True,):
            for part in unsigned:
                wait_s = max(0.0, command.deadline - time.monotonic()) if waits else 0
                try:
                    signed = _settle(
                        PaymentCommand(wallet, command.unlock, command.confirm, wait_s), self._plans[part]
                    )
                except ClusterError as error:
                    self._errors[part] = error
                else:
                    self.signed.setdefault(part.coins, signed)
                    self._errors.pop(part, None)
            failed = [part for part in unsigned if part in self._errors and self._has_failed(wallet, part)]
            if failed and may_plan and self._plan_again(command, failed):
                return True
            if may_plan and unsigned and self._plan_around_rivals(command):
                return True
            unsigned = [part for part in unsigned if part in self._errors and part not in failed]
        return False

    def _instruct(self, command: PaymentCommand) -> None:
        wallet = command.wallet
        for part in self.sweep.parts:
            try:
                self._plans[part] = command.instruct(_planner(wallet, part.psbt, part.rate_kvb))
            except (UsageError, Refused) as error:
                self._errors[part] = error
        state = wallet.ledger.state(*(plan.payment.id for plan in self._plans.values()))
        if any(state.to_request(state.payments[plan.payment.id]) for plan in self._plans.values()):
            wallet.progress(
                ApprovalsNeeded(_node_names(wallet.known.wallet, command.unlock().party.need_roster()))
            )

    def _has_failed(self, wallet: SyncedWallet, part: Part) -> bool:
        payment = wallet.ledger.index.load(self._plans[part].payment.id) if part in self._plans else None
        return payment is not None and payment.stop is not None

    def _plan_around_rivals(self, command: PaymentCommand) -> bool:
        """Sort the coins again if others are spending some. Return False, and keep the sweep, if nothing changes."""
        wallet, parts = command.wallet, self.sweep.parts
        # A new sweep would repeat a request that a person has stopped or rejected.
        ended = (part for part in parts if part not in self._plans or self._has_failed(wallet, part))
        if self.order.listed or any(part.group is not Group.REFUSED for part in ended):
            return False
        if self._has_rivals is None:
            self._has_rivals = look_during_rescue(command.unlock(), wallet)
        if not self._has_rivals:
            return False
        try:
            sweep = sweep_of_wallet(wallet, self.order)
        except UsageError:  # apart, the coins are not worth their fees
            return False
        before = {(part.coins, part.rate_kvb) for part in parts}
        taken = taken_coins(wallet)
        if all((p.coins, p.rate_kvb) in before or p.coins.isdisjoint(taken) for p in sweep.parts):
            return False
        swept = {outpoint for part in sweep.parts for outpoint in part.coins}
        self.signed = {
            c: sent for c, sent in self.signed.items() if sent.is_broadcast and c.isdisjoint(swept)
        }
        self.sweep = replace(sweep, parts=(*(p for p in parts if p.coins in self.signed), *sweep.parts))
        return True

    def _plan_again(self, command: PaymentCommand, failed: Sequence[Part]) -> bool:
        """Sort the coins again, as after a refusal for one of them or of a raised fee, or after a block with a rival.

        Return False, and keep the sweep, if that would only repeat the `failed` transactions.
        """
        wallet, state = command.wallet, command.wallet.ledger.state()
        payments = filter(None, (wallet.ledger.index.load(self._plans[part].payment.id) for part in failed))
        if self.order.listed or not all(_needs_new_plan(payment, self.order) for payment in payments):
            return False
        find_frozen_coins(command.unlock(), wallet, state)
        wallet.sync()
        sweep = sweep_of_wallet(wallet, self.order)
        planned = {part.coins: part.rate_kvb for part in sweep.parts}
        if all(part.coins in planned and planned[part.coins] >= part.rate_kvb for part in failed):
            return False
        done = [p for p in self.sweep.parts if p.coins in self.signed and p.coins not in planned]
        self.sweep = replace(sweep, parts=(*done, *sweep.parts))
        self.sweep.check_not_empty()
        return True


def _needs_new_plan(payment: Payment, order: RescueOrder) -> bool:
    """Return True if a rescue failed for its coins or a raised fee, and not because a person stopped or rejected it."""
    has_lost = payment.stop is not None and payment.stop.reason is StopReason.CONFLICT
    last = payment.attempts[-1]
    has_overbid = last.record.rate_kvb > order.rate_kvb and was_too_dear(last)
    return has_lost or has_overbid or COIN_FROZEN in refusal_codes(last)


def _settle(command: PaymentCommand, plan: Plan) -> SignedRescue:
    wallet = command.wallet
    # Sync only after the signing, so that a slow or hostile chain backend cannot hold that up.
    result, raw, fault = command.settle_signed(plan)
    verdicts = result.verdicts
    if wallet.source is None:
        wallet.sync()
        result, raw, fault = command.settle_signed(plan)
    if fault is not None:
        wallet.progress(RescueNotBroadcast(str(fault), is_uncertain=fault.code == "broadcast-uncertain"))
    elif not result.payment.confirmations:
        wallet.progress(RescueBroadcast())
    return SignedRescue(
        result.wallet, result.txid, raw, fault is None, verdicts, result.payment, result.outcome
    )


def _planner(wallet: SyncedWallet, psbt: bytes, rate_kvb: int | None) -> GivenPlanner:
    try:
        spend = read_once(wallet.known.wallet, Request(psbt, "rescue", NO_ID), NO_ID).spend
    except BadRequest as error:
        raise UsageError(
            f"the rescue transaction is invalid: {error}{gap_limit_advice(error.code)}", code="invalid-psbt"
        ) from None
    order = Order(
        PaymentKind.RESCUE,
        tuple(output_of(output.script_pubkey, 0) for output in spend.outputs),
        Fee(spend.fee_sats * 1000 // spend.signed_vsize if rate_kvb is None else rate_kvb),
        coins=frozenset(coin.outpoint for coin in spend.inputs),
        note="rescue",
    )
    return GivenPlanner(wallet, order, lambda _: psbt)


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
    nodes = _node_names(wallet, roster)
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
            listed = _node_names(view.subject.wallet, connection.machine.roster)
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
            payment_id = _planner(own, signed.subject.psbt, rate_kvb).record_signed(final.tx).payment.id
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


def _node_names(wallet: Wallet, roster: Roster) -> tuple[str, ...]:
    return tuple(roster.name_of(member.identity) for member in wallet.charter.members)
