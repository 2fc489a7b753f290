"""Adds programs to a history: they queue payments with the first client's wallet service, which drives them."""

from __future__ import annotations

from dataclasses import replace

from payments.history import ASK, GOOD, Env, History
from payments.oracle import FINAL, OPEN, Noted
from payments.program_oracle import ProgramOracle
from payments.service import SETTINGS, Service

from assent._client.payment_state.loading import Extent
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payments.authority import Authority
from assent._client.payments.drafting.coins import classify
from assent._client.payments.fees import Fee
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.programs.accepting import Accepted, Submission, accept
from assent._client.payments.programs.token_changes import change_payment
from assent._client.syncing.state import SyncedWallet
from cluster.errors import ClusterError
from cluster.protocol.records.client.payments import Origin, Role
from cluster.protocol.records.client.tokens import Scope, TokenRecord, TokenRevokedRecord

_SYNC_S, _LONGEST_RETRY_S = 10, 600


class ProgramHistory(History):
    """A history with two programs. Program 0 may have 100 unsigned payments, and program 1 only one."""

    oracle_type = ProgramOracle
    service: Service | None = None

    @property
    def _books(self) -> ProgramOracle:
        return self.oracles[0]

    def fund(self, coins: int = 1, *, lists_activity: bool = True) -> None:
        super().fund(coins, lists_activity=lists_activity)
        self.work()

    # Programs.

    def queue(self, count=1, env=GOOD, *, batch=False, program=0, rate=None) -> list[str]:
        """Queue payments of new bills in one call. Return for each `new`, `known` or the error's code."""
        first = len(self._books.orders)
        return self._submit(env, program, batch, [self._bill(first + n, rate) for n in range(count)])

    def repeat(self, env=GOOD, *, pick=0, batch=False, program=0) -> list[str]:
        """Send the `pick`-th newest order again, twice in one call."""
        orders = self._picked([*self._books.orders.values()], pick)
        return self._submit(env, program, batch, orders * 2)

    def retry(self, env=GOOD, *, pick=0, batch=False, program=0, named=True) -> list[str]:
        """Pay the `pick`-th newest stopped payment under a new key. Unless it is `named`, that is a second bill."""
        keyed, new_key = self._books.keyed, f"order{len(self._books.orders)}"
        keys = self._picked([key for key, noted in keyed.items() if noted.stop] or [*keyed], pick)
        orders = [replace(self._books.orders[k], key=new_key, replaces=k if named else None) for k in keys]
        return self._submit(env, program, batch, orders)

    def change(self, role="cancel", env=GOOD, *, pick=0, whole=False, on_chain=False, rate=None) -> str:
        """Bump or cancel the `pick`-th newest key's payment, or its `whole` batch. Return the status or the error."""
        unfinished = [noted for noted in self._books.keyed.values() if self._books.depth(noted) < FINAL]
        for noted in self._picked(unfinished, pick):
            target = noted.batches[-1] if whole and noted.batches else noted
            with self._process(0, env) as wallet:
                planner = ReplacementPlanner(wallet, target.record.id, Role(role), Fee(rate), on_chain)
                result = self._change(planner, next(t for t in self._books.tokens if t.id == noted.token))
                self.reached.add(f"{role}: {result}")
                return result
        return "nothing"

    def revoke(self, env=GOOD, *, program=0) -> None:
        """Revoke a program's token. It gets a new one with its next order."""
        with self._process(0, env):
            self._append(TokenRevokedRecord(self._now_ms(), self._token(program).id))

    def _bill(self, number: int, rate: int | None):
        return self._order(
            0, f"bill {number}", 9_000, key=f"order{number}", fee=Fee(rate), origin=Origin.TOKEN
        )

    def _submit(self, env: Env, program: int, batch: bool, orders: list) -> list[str]:
        self._books.orders |= {order.key: order for order in orders}
        with self._process(0, env) as wallet:
            token, known = self._token(program), set(self._books.keyed)
            results = accept(wallet, self._authority(wallet), [Submission(o, token, batch) for o in orders])
            return [
                self._judge(order.key, result, known) for order, result in zip(orders, results, strict=True)
            ]
        return []

    def _judge(self, key: str, result: Accepted | ClusterError, known: set[str]) -> str:
        noted = self._books.keyed.get(key)
        if isinstance(result, ClusterError):
            assert noted is None, f"I1 the error {result.code} hides a key's payment"
            answer = result.code
        else:
            assert noted and result.payment.id == noted.record.id.hex(), (
                "I2 an accepted payment has no record"
            )
            assert result.is_new == (key not in known), "I1 a key was new twice, or never"
            known.add(key)
            answer = "new" if result.is_new else "known"
        self.reached.add(f"order: {answer}")
        return answer

    def _change(self, planner: ReplacementPlanner, token: TokenRecord) -> str:
        """Do as the HTTP API does, which syncs only if it must."""
        authority = self._authority(planner.wallet)
        try:
            return change_payment(planner, authority, token).status
        except ClusterError as error:
            if error.code != "backend-unreachable":
                return error.code
        planner.wallet.sync()
        try:
            return change_payment(planner, authority, token).status
        except ClusterError as error:
            return error.code

    def _token(self, program: int) -> TokenRecord:
        name, books = f"program{program}", self._books
        if not any(token.name == name and token.id not in books.revoked for token in books.tokens):
            token_id, limits = self.setting.random.randbytes(16), (1 if program else 100, 20_000)
            self._append(
                TokenRecord(self._now_ms(), token_id, name, bytes(32), (Scope.PAY,), b"", *limits, None)
            )
        return next(token for token in reversed(books.tokens) if token.name == name)

    def _append(self, body) -> None:
        self.computers[0].session.party.append_records(body)

    def _authority(self, wallet: SyncedWallet) -> Authority:
        return Authority.of(self.computers[0].session, wallet.ledger.wallet_id)

    def _now_ms(self) -> int:
        return self.setting.clock.now_s * 1000

    @staticmethod
    def _picked(items: list, pick: int) -> list:
        return [items[-1 - pick % len(items)]] if items else []

    # The service.

    def work(self, env=GOOD, *, rounds=None, after_s=SETTINGS.batch_every_s) -> None:
        """Run the service, `after_s` from now, for some rounds or until it rests. It is started if need be."""
        self.setting.clock.sleep(after_s)
        with self._process(0, env):
            if self.service is None or not self.service.is_running:
                self.service = Service(self.computers[0], lambda txid: self._books.judged(txid))
            self.service.work(rounds)
            self._books.command_ended(has_crashed=False)
            if rounds is None and after_s >= _SYNC_S and self.service.wallet.source is not None:
                self._check_service(self.service.wallet)

    def restart(self) -> None:
        self.computers[0].stop()

    def _check_service(self, wallet: SyncedWallet) -> None:
        """Check what a program would read now. Nothing here writes, so nothing makes up for the worker's omissions."""
        state = wallet.ledger.state(*self._books.payments)
        self._books.check_state(state, list(self._books.payments.values()))
        self.followers[0].compare(wallet, state)
        for payment in state.driven:
            if state.due_stop(payment):
                # The queue stands still while a later copy of this client may have paid what is in it.
                must_wait = payment.is_waiting and not wallet.ledger.has_asked
                assert must_wait, "extent: the worker has missed a failure"
        unfinished = {payment.id: payment for payment in state.driven if not state.is_final(payment)}
        assert not replace(state, payments=unfinished).to_close(), (
            "extent: the worker has left a request open"
        )
        _check_extents(wallet, state, self.reached)

    def _serve_unattended(self, who: int) -> list[tuple[Noted, str, str]]:
        if who:
            return super()._serve_unattended(who)
        self.work(after_s=_LONGEST_RETRY_S)
        state, errors = self.service.wallet.ledger.state(*self._books.payments), self.service.errors
        return [
            (self._books.payments[carrier.id], status, errors.get(carrier.short_id, ""))
            for payment in state.payments.values()
            if (status := state.status(payment)) in (*OPEN, "cancelling")
            and (carrier := state.carrier(payment))
        ]

    def _check_balances(self) -> None:
        super()._check_balances()
        self.blocks(FINAL)
        self.work()
        owed_sats = self.service.wallet.ledger.index.queue.owed_sats()
        assert not owed_sats, f"I6 all payments have ended, but {owed_sats} sat are still set aside for them"

    # Orders of events that single steps would rarely reach.

    def leave_a_batch(self, env=ASK, *, pick=0, then="nothing", batch=False) -> None:
        """Withdraw a member of a batch that the nodes may have signed, and go on with the others."""
        self.queue(3, batch=True)
        self.work(env)
        self.change("cancel", pick=pick)
        if then == "retry":
            self.retry(batch=batch)
        if then == "again":
            self.work(env)
            self.change("cancel", pick=pick + 1)
        if then == "mined":
            self.approve()
            self.hostile_block()
        self.work()

    def queue_and_work(self, count=1, env=GOOD, **terms) -> None:
        self.queue(count, **terms)
        self.work(env)

    def change_and_work(self, role="cancel", env=GOOD, **terms) -> None:
        self.change(role, **terms)
        self.work(env)


def _check_extents(wallet: SyncedWallet, whole: PaymentState, reached: set[str]) -> None:
    """Check that a state with fewer payments says the same about each of them, and offers the same coins."""
    ledger, coins = wallet.ledger, classify(wallet, whole).available
    for payment_id in whole.payments:
        assert _view(ledger.state_of(payment_id), payment_id) == _view(whole, payment_id), (
            "extent: NONE differs"
        )
    for extent in (Extent.ACTIVE, Extent.UNCONFIRMED):
        with ledger.limited_to(extent):
            state = ledger.state()
        for payment_id in state.payments:
            assert _view(state, payment_id) == _view(whole, payment_id), f"extent: {extent.name} differs"
        for point, held in classify(wallet, state).available.items():
            is_unused = extent is Extent.ACTIVE and not held.height
            assert point in coins or is_unused, f"extent: {extent.name} offers a coin that is not available"
        if any(payment.id not in state.payments for payment in whole.holders()):
            reached.add("open payment left out of a state")


def _view(state: PaymentState, payment_id: bytes) -> tuple[object, ...]:
    payment = state.payments[payment_id]
    steps = state.to_redraft(payment), state.to_request(payment), state.to_broadcast(payment)
    facts = (
        state.status(payment),
        state.is_final(payment),
        state.paying_txid(payment),
        state.due_stop(payment),
    )
    return *facts, *(attempt and attempt.txid for attempt in steps)
