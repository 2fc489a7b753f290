"""The steps of a history: what users, approvers, miners and failing disks do to two clients of one wallet.

`test_random_histories.py` draws the steps. A test can also call them one by one; each checks the invariants.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from hashlib import sha256

from payments.bitcoin import Bitcoin
from payments.computer import Computer, Crash, Power
from payments.coordinator import Coordinator
from payments.follower import Follower, check_books
from payments.oracle import FINAL, Noted, Oracle
from payments.stand_ins import Setting
from worlds.world import TestIdentity

from assent._client.addresses.addresses import hand_out_address
from assent._client.books import holdings
from assent._client.hold import resuming
from assent._client.hold.deciding import Decided, Decisions
from assent._client.hold.review import held_payments
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.fees import Fee
from assent._client.payments.order import Merging, Order
from assent._client.payments.planning.plan import commit
from assent._client.payments.planning.replacing import ReplacementPlanner
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.results.listing import find_payment
from assent._client.payments.results.results import PaymentInfo
from assent._client.syncing.state import SyncedWallet
from chain.source import ChainTx
from cluster.errors import ChainError, ClusterError, UsageError
from cluster.protocol.records.client.payments import PaymentKind, PaymentOutput, Role
from cluster.protocol.requests.subject import Subject
from taproot import RECEIVE, OutPoint, WalletPath

_AMOUNTS = {"large": 130_000, "sweep": 0}
_NO_COINS = ("insufficient-funds", "earlier-attempt-pending", "nothing-to-consolidate", "nothing-to-cancel")


@dataclass(frozen=True)
class Env:
    """How the nodes and the peer treat a command, and after how many writes and sends its process dies."""

    nodes: str = "approve"
    peer: str = "honest"
    crash: int | None = None


@dataclass(frozen=True)
class Told:
    """What a command told its caller. `code` is that of its error, or "crash"."""

    outcome: str | None = None
    payment: PaymentInfo | None = None
    code: str = ""
    exit_code: int = 0


GOOD, ASK = Env(), Env("ask")


class History:
    """Two clients in a simulated world. `reached` names the situations that have come up."""

    oracle_type = Oracle

    def __init__(self, setting: Setting) -> None:
        setting.random.seed(0)
        setting.clock.now_s = 1_800_000_000
        self.setting, self.reached = setting, set[str]()
        self.bitcoin, self.power, self.who = Bitcoin(), Power(), 0
        self.coordinator = Coordinator(setting, self.bitcoin, self._on_request)
        self.bitcoin.on_send, self.bitcoin.on_answer = self._on_send, self._on_answer
        self.oracles = [self.oracle_type(self.coordinator, self.reached) for _ in setting.world.clients]
        self.computers = [
            Computer(name, self.coordinator, self.power, lambda records: self.oracle.stored(records))
            for name in setting.world.clients
        ]
        self.followers = [Follower(self.bitcoin) for _ in setting.world.clients]
        self.lost_logs, self.handed_out, self.deposits = [0, 0], dict[int, int](), []

    @property
    def oracle(self) -> Oracle:
        return self.oracles[self.who]

    def _on_request(self, subject: Subject) -> None:
        self.power.use("a request")
        self.oracle.requested(subject)

    def _on_send(self, tx: ChainTx) -> None:
        self.power.use("a broadcast")
        self.oracle.sent(tx)

    def _on_answer(self, tx: ChainTx, has_evidence: bool) -> None:
        self.oracle.answered(tx, has_evidence)

    def close(self) -> None:
        for computer in self.computers:
            computer.stop()

    def fund(self, coins: int = 1, *, lists_activity: bool = True) -> None:
        """Give the wallet confirmed coins. An older coordinator does not tell a client what the other one does."""
        self.coordinator.lists_activity = lists_activity
        for index in range(coins):
            self._deposit(index)
        self.blocks(FINAL)

    # Commands.

    def pay(self, bill="rent", env=GOOD, *, who=0, again=False, rate=None, coin=None) -> Told:
        """Pay without a key. A repeat with another `rate` or `coin` corrects the earlier command."""
        return self._pay(
            who, env, self._order(who, bill, again=again, fee=Fee(rate), coins=self._coins(coin))
        )

    def pay_with_key(self, env=GOOD, *, who=0, retry=True, rate=None) -> Told:
        """Pay one bill as a program does. It may `retry` a stopped payment under a new key, with another amount."""
        keyed = [payment for payment in self.oracles[who].own() if payment.record.key]
        number = len(keyed) if not keyed or (retry and keyed[-1].stop) else len(keyed) - 1
        replaces = f"key{number - 1}" if number else None
        order = self._order(
            who, "keyed", 20_000 + number // 2, key=f"key{number}", replaces=replaces, fee=Fee(rate)
        )
        told = self._pay(who, env, order)
        if told.outcome == "not_paid" and told.payment is None:
            assert number == len(keyed), "outcome not_paid, although the key has a payment"
        return told

    def sweep(self, env=GOOD, *, who=0, merge=False, rate=None, coin=None) -> Told:
        """Send all coins, or one, to a payee; or `merge` them."""
        order = self._order(who, "sweep", fee=Fee(rate), coins=self._coins(coin))
        return self._pay(
            who,
            env,
            Order(PaymentKind.CONSOLIDATE, fee=Fee(rate), merging=Merging(below_sats=2**62))
            if merge
            else order,
        )

    def pay_and_hesitate(self, meanwhile="rent", env=GOOD, *, who=0) -> Told:
        """Pay the rent, and confirm the summary only after another command has paid, or a block has been mined."""
        events = iter([meanwhile])

        def confirm() -> None:
            event = next(events, None)
            if event == "block":
                self.setting.clock.sleep(60)
                self.reorganise(0, [tx for tx, _ in self.coordinator.signed.values()])
            elif event is not None:
                with self.computers[who].another_process() as wallet:
                    self._run(wallet, lambda command: _start(command, self._order(who, event)))

        return self._pay(who, env, self._order(who, "rent"), confirm)

    def bump(self, env=GOOD, *, who=0, pick=0, rate=10_000) -> Told:
        """Raise the fee of the `pick`-th newest payment."""
        return self._replace(who, env, pick, Role.BUMP, Fee(rate), on_chain=False)

    def cancel(self, env=GOOD, *, who=0, pick=0, on_chain=False) -> Told:
        """Withdraw or cancel the `pick`-th newest payment."""
        return self._replace(who, env, pick, Role.CANCEL, Fee(), on_chain=on_chain)

    def serve(self, env=GOOD, *, who=0) -> dict[bytes, str]:
        """Run the driver once for every open payment, with nobody at the keyboard."""
        with self._process(who, env) as wallet:
            return self.computers[who].serve(wallet)
        return {}

    def balance(self, env=GOOD, *, who=0) -> holdings.Balance | None:
        with self._process(who, env) as wallet, suppress(ChainError):
            wallet.sync()
            holdings.resend(wallet)
            sums = holdings.balance(wallet)
            parts = (sums.available_sats, sums.reserved_sats, sums.unconfirmed_sats, sums.frozen_sats)
            assert sum(parts) == sums.ready_sats + sums.waiting_sats, "the balance's sums do not add up"
            assert not sums.in_swaps_sats, "the balance has a swap"
            return sums
        return None

    def receive(self, env=GOOD, *, who=0, paid=True) -> None:
        """Hand out an address, which may be `paid` in the next block."""
        index = None
        with self._process(who, env) as wallet, suppress(ChainError, UsageError):
            wallet.sync()
            address = hand_out_address(self.computers[who].session.party, wallet)
            index, script = address.index, self._script(address.index)
            assert index not in self.handed_out, "I8 an address was handed out twice"
            is_paid = any(script == out[0] for _, tx in self.bitcoin.mined.values() for out in tx.pays)
            assert address.warning or not is_paid, "I8 a paid address was handed out"
            self.handed_out[index] = who
        if index is not None and paid:
            self._deposit(index)

    def info(self, pick: int = 0, *, who: int = 0) -> PaymentInfo:
        """Sync, and return what `assent payments` says about the `pick`-th newest payment of this client."""
        with self._process(who, GOOD) as wallet:
            wallet.sync()
            return find_payment(wallet, self.oracle.own()[-1 - pick].record.id.hex())

    # Orders of events that single steps would rarely reach.

    def approve_after_withdrawal(self, *, who=0, keyed=False, then="nothing") -> None:
        pay = self.pay_with_key if keyed else self.pay
        pay(env=ASK, who=who)
        self.cancel(who=who)
        self.approve()
        if then == "mined":
            self.hostile_block()
        if then == "coin reused":
            self.pay("fuel", who=who, again=True)
            self.blocks()
        pay(env=ASK if then == "mined later" else GOOD, who=who)
        if then == "mined later":
            self.hostile_block()

    def replace_a_parent(self, *, who=0, child="ask", original_wins=False) -> None:
        """Spend a payment's change, and have a bump, or the original of a bumped payment, displace it."""
        self.pay("parent", who=who, again=True)
        if original_wins:
            self.bump(who=who)
        self._pay_child(who, Env(child))
        if original_wins:
            self.hostile_block(pick=1 if child == "ask" else 2)
        else:
            self.bump(who=who, pick=1)

    def correct_a_fee(self, env=GOOD, *, who=0, coin=None) -> None:
        """Repeat a payment with a lower fee, after the nodes have signed the first try without delivering it."""
        self.pay("fuel", Env("withhold"), who=who, again=True, rate=20_000)
        self.pay("fuel", env, who=who, rate=5_000, coin=coin)

    def forget_a_parent(self, env=GOOD, *, who=0) -> None:
        """Spend a payment's change, and have the peer forget both transactions."""
        self.pay("parent", who=who, again=True)
        self._pay_child(who, GOOD)
        self.blocks(1, "forget")
        self.serve(env, who=who)

    def _pay_child(self, who: int, env: Env) -> None:
        """Pay so much that unconfirmed change is needed."""
        sats = sum(self.bitcoin.outputs[point][1] for point in self._unspent())
        self._pay(who, env, self._order(who, "child", max(1_000, sats - 40_000), again=True))

    # Approvers, miners and time.

    def approve(self) -> None:
        """Sign every request, however late, and even if it was refused or withdrawn."""
        for txid in self.coordinator.requests:
            self.coordinator.sign(txid)

    def blocks(self, count=1, miners="mine") -> None:
        """Add blocks that take the mempool or ignore it. With `forget`, the peer also drops its mempool."""
        if miners == "forget" and self.bitcoin.mempool:
            self.bitcoin.mempool.clear()
            self.reached.add("mempool forgotten")
        for _ in range(count):
            self.bitcoin.add_block(self.bitcoin.mempool.values() if miners == "mine" else ())
        self._check_chain()

    def hostile_block(self, *, pick=0, depth=0, greedy=False) -> None:
        """Replace `depth` blocks by a longer chain that has the `pick`-th newest signed transaction, wanted or not.

        A `greedy` miner then adds every deposit and every signed transaction that still fits.
        """
        signed = [tx for tx, _ in self.coordinator.signed.values()]
        chosen = [signed[-1 - pick % len(signed)]] if signed else []
        self.reorganise(
            depth, (chosen + [txs[0] for txs in self.deposits] + signed) * 3 if greedy else chosen
        )

    def replace_deposit(self, *, pick=0, version=2) -> None:
        """Undo a recent deposit's block, and mine the same deposit (0), a bump (1), a theft (2) or nothing (3)."""
        versions = self.deposits[-1 - pick % len(self.deposits)]
        depth = max(self.bitcoin.depth(tx.txid) for tx in versions)
        if depth < FINAL:
            self.reached.add("deposit replaced")
            self.reorganise(depth, versions[version : version + 1])

    def wait(self, hours=25) -> None:
        self.setting.clock.sleep(hours * 3_600)

    # Damage.

    def lose(self, what="database", *, who=0) -> None:
        """Lose a client's files. Without its log, it knows neither its payments nor its unpaid addresses."""
        self.reached.add(f"lost: {what}")
        if what != "record log":
            self.computers[who].lose_database()
            self.oracles[who].database_lost()
        if what != "database":
            self.computers[who].lose_log()
            self.lost_logs[who] += 1
            self.oracles[who] = self.oracle_type(self.coordinator, self.reached)
            self.handed_out = {index: by for index, by in self.handed_out.items() if by != who}

    def forge(self, *, who=0) -> None:
        """Add a payment to the record log as somebody without the passphrase could."""
        with self._process(who, GOOD) as wallet, suppress(ChainError):
            wallet.sync()
            planner = PaymentPlanner(wallet, self._order(who, f"thief {len(self.oracle.payments)}"))
            thief = replace(
                Authority.of(self.computers[who].session, wallet.ledger.wallet_id), identity=_THIEF
            )
            plan = commit(wallet, planner(None), planner, thief, was_shown=False)
            self.oracle.payments[plan.payment.id].is_forged = True
            self.reached.add("forged payment")

    # Liveness.

    def quiet_week(self) -> None:
        """With honest parties and nobody at a keyboard, every payment ends, and the balances match the chain.

        Only a client that has lost its record log may need its owner, to release the payments that it holds.
        """
        waiting = self._serve_until_quiet()
        while waiting and any(map(self._resume_if_held, range(len(self.computers)))):
            waiting = self._serve_until_quiet()
        for payment, status, code in waiting:
            is_excused = (status in ("queued", "cancelling") and code in _NO_COINS) or payment.is_forged
            assert is_excused or payment.needs_owner, f"I7 a payment is stuck as {status} ({code})"
        if waiting:
            self.reached.add("payment waited for its deadline")
            self.wait(8 * 24)
            waiting = self._serve_until_quiet()
        for payment, status, code in waiting:
            assert payment.needs_owner, f"I7 a payment is {status} after its deadline ({code})"
        if not waiting:
            self._check_balances()

    def _resume_if_held(self, who: int) -> bool:
        """Do as `assent service resume --pay-unmatched` does, and return True, if the client holds payments."""
        if not held_payments(self.computers[who].start().ledger):
            return False
        assert self.lost_logs[who], "I7 a client that has missed nothing is held"
        with self._process(who, GOOD) as wallet:
            wallet.sync()
            with wallet.ledger.locked():
                decided = Decided(wallet.ledger, Decisions(pay_unmatched=True))
                authority = Authority.of(self.computers[who].session, wallet.ledger.wallet_id)
                resumed = resuming._store(wallet, 0, decided, authority)
            assert not resumed.undecided, "I7 a payment stays held, although the lost log had other payees"
        self.reached.add("held payment released")
        return True

    def _serve_until_quiet(self) -> list[tuple[Noted, str, str]]:
        """Return the payments that are still open or being cancelled, with their status and last error."""
        calm_rounds = 0
        while True:
            before = len(self.bitcoin.mined), len(self.coordinator.requests)
            waiting = [row for who in range(len(self.computers)) for row in self._serve_unattended(who)]
            if not waiting and not self.bitcoin.mempool:
                return []
            if calm_rounds == 2 and before == (len(self.bitcoin.mined), len(self.coordinator.requests)):
                return waiting
            self.blocks(FINAL if calm_rounds else 1)
            is_calm = before == (len(self.bitcoin.mined), len(self.coordinator.requests))
            calm_rounds = calm_rounds + 1 if is_calm else 0

    def _serve_unattended(self, who: int) -> list[tuple[Noted, str, str]]:
        with self._process(who, GOOD) as wallet:
            errors = self.computers[who].serve(wallet)
            state = wallet.ledger.state()
        return [(self.oracle.payments[p.id], state.status(p), errors.get(p.id, "")) for p in state.holders()]

    def _check_balances(self) -> None:
        total_sats = sum(self.bitcoin.outputs[point][1] for point in self._unspent())
        for who in range(len(self.computers)):
            sums = self.balance(who=who)
            if sums.unconfirmed_sats or sums.available_sats != total_sats:
                self.blocks(FINAL)  # a deposit that left the chain counts as unconfirmed for this long
                sums = self.balance(who=who)
            if sums.reserved_sats:
                self._outwait_other_clients(who, sums)
                sums = self.balance(who=who)
            assert sums.available_sats == total_sats, f"I6 the chain has {total_sats} sat, but {sums}"
            assert sums.ready_sats + sums.waiting_sats == total_sats, (
                f"the chain has {total_sats} sat, but {sums}"
            )
            check_books(self.computers[who].start(), self.oracles[who], total_sats)
        self.reached.add("balances compared with the chain")

    def _outwait_other_clients(self, who: int, sums: holdings.Balance) -> None:
        """Wait until a client stops avoiding the coins of what another one, or its own lost log, has requested."""
        wallet = self.computers[who].start()
        assert not wallet.ledger.state().reserved, f"I6 all payments have ended, but {sums}"
        coins = self.oracles[who].coins_requested_elsewhere().intersection(self._unspent())
        requested_sats = sum(self.bitcoin.outputs[point][1] for point in coins)
        assert sums.reserved_sats <= requested_sats, f"I6 others may spend {requested_sats} sat, but {sums}"
        self.reached.add("coins avoided for a request from elsewhere")
        # A request lasts for up to 7 days, and mempools keep a transaction for 14.
        self.wait((7 + 14) * 24)

    # Running a command.

    @contextmanager
    def _process(self, who: int, env: Env) -> Iterator[SyncedWallet]:
        """Run a `with` block as a process of a client, and then check the invariants. A crash ends the block."""
        self.who, wallet = who, self.computers[who].start()
        self.coordinator.nodes, self.bitcoin.peer = env.nodes, env.peer
        self.power.left, self.power.last = env.crash, ""
        self.setting.clock.sleep(1)
        try:
            yield wallet
        except Crash:
            self.reached.add(f"crash after {self.power.last or 'nothing'}")
            self.computers[who].stop()
            self.oracle.command_ended(has_crashed=True)
        else:
            self.oracle.command_ended(has_crashed=False)
            if wallet.source is not None:
                payments = list(self.oracle.payments.values())
                state = wallet.ledger.state(*self.oracle.payments)
                self.oracle.check_state(state, payments)
                self.power.left = None
                self.followers[who].check(wallet, state)
        finally:
            self.power.left = None

    def _pay(self, who: int, env: Env, order: Order, confirm: Callable[[], None] | None = None) -> Told:
        with self._process(who, env) as wallet:
            count = len(self.oracle.own())
            told = self._run(wallet, lambda command: _start(command, order), confirm)
            assert told.code or told.outcome in ("paid", "already_paid"), (
                f"outcome {told.outcome} without an error"
            )
            assert told.payment or confirm or len(self.oracle.own()) == count, "outcome hides a new payment"
            return told
        return Told(code="crash")

    def _replace(self, who: int, env: Env, pick: int, role: Role, fee: Fee, *, on_chain: bool) -> Told:
        payments = [p for p in self.oracles[who].payments.values() if self.oracles[who].depth(p) < FINAL]
        if not payments:
            return Told(code="no payment")
        payment = payments[-1 - pick % len(payments)]

        def instruct(command: PaymentCommand):
            command.sync()
            command.payment_id = payment.record.id
            planner = ReplacementPlanner(
                command.wallet, command.payment_id, role, fee, on_chain, from_amount=True
            )
            self.oracle.is_owner_typing = True
            try:
                plan = command.instruct(planner)
            finally:
                self.oracle.is_owner_typing = False
            return command.settle(plan)

        with self._process(who, env) as wallet:
            return self._run(wallet, instruct)
        return Told(code="crash")

    def _run(self, wallet: SyncedWallet, body, confirm: Callable[[], None] | None = None) -> Told:
        command = PaymentCommand(wallet, lambda: self.computers[self.who].session, confirm)
        try:
            with command.reporting_outcome():
                result = body(command)
            told = Told(result.outcome, result.payment)
        except ClusterError as error:
            told = Told(error.facts["outcome"], error.facts["payment"], error.code, error.exit_code)
            self.reached.add(f"error: {error.code}")
            if "other_client" in error.facts:
                return told
        self.oracle.check_outcome(
            told.outcome, told.payment, told.exit_code, is_synced=wallet.source is not None
        )
        return told

    def _order(self, who: int, bill: str, sats: int | None = None, **more) -> Order:
        """Return an order for a bill. Each client, and each new record log, has payees of its own."""
        script = b"\x00\x14" + sha256(f"{bill} {who} {self.lost_logs[who]}".encode()).digest()[:20]
        output = PaymentOutput(script, sats or _AMOUNTS.get(bill, 20_000))
        return Order(PaymentKind.SWEEP if bill == "sweep" else PaymentKind.PAY, (output,), **more)

    # The chain.

    def _script(self, index: int) -> bytes:
        return self.setting.wallet.public.script(WalletPath(RECEIVE, index))

    def _deposit(self, index: int) -> None:
        self.deposits.append(self.bitcoin.deposit(self._script(index), 100_000 + 100 * len(self.deposits)))
        self.bitcoin.add_block(self.deposits[-1][:1])

    def _unspent(self) -> list[OutPoint]:
        """Return the wallet's confirmed UTXOs. No payee has a Taproot script."""
        return sorted(point for point in self.bitcoin.unspent if len(self.bitcoin.outputs[point][0]) == 34)

    def _coins(self, pick: int | None) -> frozenset[OutPoint]:
        coins = [] if pick is None else self._unspent()
        return frozenset([coins[pick % len(coins)]] if coins else [])

    def reorganise(self, depth: int, candidates: list) -> None:
        if depth and any(tx.txid in self.coordinator.signed for tx in self.bitcoin.disconnect(depth)):
            self.reached.add("payment undone by a reorg")
        self.bitcoin.add_block(candidates)
        self.blocks(depth, "ignore")

    def _check_chain(self) -> None:
        for oracle in self.oracles:
            oracle.check_chain()


_THIEF = TestIdentity("thief")


def _start(command: PaymentCommand, order: Order):
    planner = PaymentPlanner(command.wallet, order)
    command.prepare(planner)
    return command.settle(command.instruct(planner))
