"""The steps of a history with several wallets. A failure prints them as calls, which a test can repeat."""

from contextlib import suppress
from hashlib import sha256

from msgspec import to_builtins
from payments.wallets.machines import CHANNELS, FORBIDDEN, RESERVE_INDEX, SAVINGS, SUCCESSOR
from payments.wallets.oracle import Bill, Oracle
from worlds.paper_queue import script_of
from worlds.spends import RESCUE

from assent._client.channels.invoices.invoices import InvoiceWish, create_invoice, find_invoice
from assent._client.channels.payments.intake import CHANNEL_INTAKE
from assent._client.channels.payments.orders import channel_order
from assent._client.payments.authority import Authority
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.programs.accepting import Submission, accept
from assent._client.payments.results.listing import list_payments
from assent._client.tokens.tokens import TokenOrder, create_token
from cluster.errors import ClusterError
from cluster.protocol.records.client.payments import Origin, PaymentKind
from cluster.protocol.records.client.tokens import Scope
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Freeze, NothingToAnswer, Thaw
from taproot import Network, OutPoint, WalletPath, script_to_address

COIN_SATS, RESERVE_SATS = 200_000, 5_000_000
BILL_SATS = {"small": 12_000, "rent": 15_000, "asks": 60_000, "huge": 2_000_000, "forbidden": 12_000}
"""All bills for rent have one payee. Only the reserve, which the policy has frozen, could pay a huge bill."""


def _address(script):
    return script_to_address(script, Network.REGTEST)


def _code(answer):
    return (answer.get("error") or {}).get("code", "")


class WalletsHistory:
    """`reached` names the situations that came up, and `story` has the steps with the client's answers."""

    def __init__(self, client, oracle=Oracle):
        self.client, self.cluster, self.bitcoin = client, client.cluster, client.node
        self.oracle = self.cluster.oracle = oracle(self.cluster, self.bitcoin)
        self.cluster.tamper = self.oracle.see_reply
        self.reached, self.story, self.invoices = set(), [], []
        self.current, self._reserve, self._settled_height = SAVINGS, None, 0
        self._invoiced = []
        self._token = self._new_token()

    def _new_token(self):
        with self.client.opened() as (session, _):
            return create_token(session.party, self.client.keys, TokenOrder("shop", (Scope.PAY,))).record

    def take(self, step, **arguments):
        """Take one step, and check the promises."""
        self.story.append(
            f"take({step!r}{''.join(f', {name}={value!r}' for name, value in arguments.items())})"
        )
        getattr(self, step)(**arguments)
        self.cluster.run(ms=1)
        self.oracle.check()

    def _type(self, *words):
        answer = self.client.type(*words)
        self.reached.add(f"{words[0]}: {_code(answer) or 'done'}")
        message = (answer.get("error") or {}).get("text", "")
        self.story.append(
            f"  # {' '.join(w[:20] for w in words)}: {answer.get('outcome')} {_code(answer)} {message}"
        )
        return answer

    def _bill(self, pick):
        return self.oracle.bills[-1 - pick % len(self.oracle.bills)]

    # Paying.

    def pay(self, kind="small", way="address", by="terminal", is_keyed=True, wallet=""):
        """Order the payment of a new bill."""
        number, sats = len(self.oracle.bills) + 1, BILL_SATS[kind]
        script = {"rent": script_of(500), "forbidden": FORBIDDEN}.get(kind)
        invoice, preimage = self.cluster.peer_invoice(1000 * sats)
        # Without a key, the same payee and amount would be the same bill.
        name, is_keyed = f"bill-{number}", is_keyed or way == "address" or script is not None
        bill = Bill(
            name,
            script or script_of(number),
            sats,
            invoice,
            sha256(preimage).digest(),
            is_keyed,
            bool(script),
        )
        bill.keys.append(name)
        self.oracle.bills.append(bill)
        answer = self._order(bill, way=way, by=by, wallet=wallet)
        if way != "address" and answer.get("payment"):
            self._invoiced.append(bill)
        return answer

    def pay_invoices(self):
        """Order the bare invoice of each bill whose first payment has named it."""
        for bill in self._invoiced:
            bill.is_given_up = False
            self._type("pay", bill.invoice, "--note", bill.name, "--wait", "0s")

    def pay_batch(self, count=2, rounds=8):
        """Queue small bills for one batch, and run the service. Five are enough for the owners to be asked."""
        for _ in range(count):
            self.pay(by="batch")
        self.serve(rounds)

    def repeat(self, pick=0, **changes):
        """Order a bill again, perhaps in another way."""
        bill = self._bill(pick)
        self._order(bill, **bill.last_order | changes)

    def retry(self, pick=0, **changes):
        """Order a bill under a new key, and name its earlier payment if no invoice ties the two together."""
        bill = self._bill(pick)
        bill.keys.append(f"{bill.name}.{len(self.story)}")
        payment = self._order(bill, **bill.last_order | changes).get("payment")
        if payment is None or payment["key"] != bill.keys[-1]:
            bill.keys.pop()
        else:
            self.reached.add("retried")

    def _order(self, bill, way, by, wallet):
        way = "link" if way == "address" and not bill.is_keyed else way
        wallet = wallet if wallet in self.cluster.wallets else ""
        bill.last_order, bill.is_given_up = {"way": way, "by": by, "wallet": wallet}, False
        replaces = bill.keys[-2] if bill.is_keyed and len(bill.keys) > 1 else None
        if by == "terminal":
            answer = self._type("pay", *self._words(bill, way, wallet, replaces))
        else:
            answer = self._submit(bill, way, wallet, replaces, batch=by == "batch")
        self.oracle.hear_outcome(bill, answer.get("outcome"), answer.get("payment"))
        return answer

    def _words(self, bill, way, wallet, replaces):
        link = f"bitcoin:{_address(bill.script)}?amount={bill.sats / 10**8:.8f}&lightning={bill.invoice}"
        words = {
            "address": [_address(bill.script), f"{bill.sats}sat", "--fee", "9sat/vB"],
            "invoice": [bill.invoice],
            "capped invoice": [bill.invoice, "--max-fee", "20sat"],
            "link": [link],
        }[way]
        words += ["--wallet", wallet] if wallet and "invoice" not in way else []
        words += ["--key", bill.keys[-1]] if bill.is_keyed or len(bill.keys) > 1 else []
        words += ["--replaces", replaces] if replaces else []
        return [*words, "--note", bill.name, "--wait", "0s"]

    def _submit(self, bill, way, name, replaces, batch):
        """Queue a payment, as the HTTP API does."""
        terms = {"key": bill.keys[-1], "note": bill.name, "replaces": replaces, "origin": Origin.TOKEN}
        order = Order(PaymentKind.PAY, (output_of(bill.script, bill.sats),), Fee(9_000), **terms)
        if way != "address":
            name, order = (
                CHANNELS,
                channel_order(Order(PaymentKind.INVOICE, **terms), bill.invoice, Network.REGTEST),
            )
        # The oracle tells the bills of one payee apart by their notes, which a batch does not carry.
        submission = Submission(order, self._token, batch and not bill.shares_payee)
        with self.client.opened(name or self.current) as (session, wallet):
            wallet.sync()
            [result] = accept(
                wallet, Authority.of(session, wallet.ledger.wallet_id), [submission], CHANNEL_INTAKE
            )
        code = result.code if isinstance(result, ClusterError) else "new" if result.is_new else "known"
        self.reached.add(f"token: {code}")
        self.story.append(f"  # {bill.keys[-1]} in {name or self.current}: {code}")
        if isinstance(result, ClusterError):
            return {"outcome": "already_paid" if code == "already-paid" else None}
        return {"payment": to_builtins(result.payment)}

    def pay_allowed(self):
        """Pay a small bill while a fresh coin fits it. Only the first refusal of the reserve is an excuse."""
        self.thaw()
        self.deposit(self.current)
        is_known = any("policy-coin-frozen" in codes for codes in self.oracle.refusals.values())
        earlier = set(self.oracle.requests)
        answer = self.pay(wallet=self.current)
        took_reserve = any(
            self._reserve in self.oracle.requests[new].spends for new in self.oracle.requests.keys() - earlier
        )
        assert answer["outcome"] == "paid" or (took_reserve and not is_known), "5: an allowed payment failed"
        self.reached.add("allowed after a refusal" if self.oracle.refusals else "allowed")

    def change(self, command="cancel", pick=0, rate=20):
        """Bump or cancel the payment of a bill."""
        bill = self._bill(pick)
        answer = self._type(command, bill.keys[-1], "--fee", f"{rate}sat/vB", "--wait", "0s")
        if bill.is_keyed:
            self.oracle.hear_outcome(bill, answer.get("outcome"), answer.get("payment"))

    def serve(self, rounds=8):
        for trouble in self.client.run_service(rounds):
            self.story.append(f"  # {trouble.describe()}")
            self.reached.add(f"service: {trouble.code}")
            assert trouble.code not in {"bug", "instruction-missing"}, f"stuck: {trouble.code}"

    def answer(self, nodes=3, yes=True):
        self.cluster.answer_all(self.cluster.node_names[:nodes], yes=yes)

    # Lightning.

    def hold(self):
        self.cluster.peer.network.is_holding = True

    def release(self, fail=False):
        if self.cluster.peer.network.held:
            self.reached.add("held payment released")
            self.cluster.wait(lambda: self.cluster.connection is not None and self.cluster.peer.is_live)
            self.cluster.peer.release(fail=fail)
        self.cluster.peer.network.is_holding = False

    def invoice(self, is_paid=True, is_decoy=False):
        """Make an invoice. A decoy's key is the hash of the one before."""
        key = self.invoices[-1].payment_hash if is_decoy and self.invoices else f"order-{len(self.invoices)}"
        try:
            with self.client.opened() as (session, wallet):
                invoice, _ = create_invoice(session, wallet, InvoiceWish(2_000_000, key=key))
        except ClusterError as error:
            self.reached.add(f"invoice: {error.code}")
            return
        self.invoices.append(invoice)
        if is_paid:
            peer = self.cluster.peer
            self.cluster.wait(lambda: self.cluster.connection is not None and peer.is_live)
            [htlc] = peer.pay(invoice.invoice, self.cluster.blocks.tip + 147)
            self.cluster.wait(lambda: htlc in peer.results)
            if isinstance(peer.results[htlc], bytes):
                self.oracle.received[invoice.payment_hash] += invoice.amount_msat
                self.reached.add("received")

    # Emergencies.

    def freeze(self, nodes=3):
        """Let some owners freeze their nodes, without naming a wallet."""
        for name in filter(self.cluster.is_on, self.cluster.node_names[:nodes]):
            self.oracle.frozen |= {(name, wallet.wallet_id) for wallet in self.cluster.wallets.values()}
            with suppress(NothingToAnswer):
                self.cluster.answer(name, Freeze(NO_WALLET))

    def thaw(self):
        frozen, self.oracle.frozen = self.oracle.frozen, set()
        for name in sorted({name for name, _ in frozen}):
            self.cluster.answer(name, Thaw(NO_WALLET))

    def rescue(self, wallet="", replaces_payments=False):
        """Run a rescue that the owners approve, and compare the coins that stay with its report."""
        name = wallet if wallet in self.cluster.wallets else self.current
        cluster, oracle = self.cluster, self.oracle
        cluster.attend = lambda: cluster.answer_all(cluster.node_names, about=oracle.is_rescue)
        words = ["--wallet", name, "--to", _address(RESCUE), "--fee-rate", "30sat/vB", "--timeout", "10s"]
        answer = self._type("rescue", *words, *["--replace-payments"] * replaces_payments)
        cluster.attend = None
        oracle.hear_rescue(name, answer, self._reserve)

    def move(self, is_mined=True):
        """Start or continue the move of the savings, which the owners approve."""
        cluster, earlier = self.cluster, set(self.oracle.requests)

        def attend():
            cluster.accept_wallets()
            cluster.answer_all(
                cluster.node_names, about=lambda id_: id_ in self.oracle.requests.keys() - earlier
            )
            if is_mined and self.bitcoin.mempool:
                self.mine()

        cluster.attend = attend
        answer = self._type(
            "wallet", "move", "--wallet", SAVINGS, "--fee", "3sat/vB", "--leave-rest", "--wait", "5s"
        )
        cluster.attend = None
        self.current = self.current if _code(answer) else SUCCESSOR

    def new_words(self):
        self.client.take_new_words()
        self.reached.add("new words")

    def lose_database(self):
        self.client.lose_database()
        self.reached.add("lost database")

    def wait(self, hours):
        self.cluster.advance(hours * 3_600_000)
        self.cluster.run(ms=3_000)

    # The chain.

    def fund(self, coins=2, has_reserve=False):
        for _ in range(coins):
            self.deposit(SAVINGS)
        if has_reserve:
            self._reserve = self.deposit(SAVINGS, RESERVE_SATS, RESERVE_INDEX)
        self.mine(6)

    def deposit(self, wallet=SAVINGS, sats=COIN_SATS, index=1):
        script = self.cluster.wallets[wallet].public.script(WalletPath(0, index))
        tx = self.bitcoin.deposit(script, sats)[0]
        self.bitcoin.add_block([tx])
        return OutPoint(tx.txid, 0)

    def mine(self, blocks=1):
        for _ in range(blocks):
            self.bitcoin.add_block(list(self.bitcoin.mempool.values()))

    def reorganise(self, depth=0, pick=0):
        """Replace the newest blocks, and mine a signed transaction that honest miners have not got or have replaced."""
        self._settled_height = max(self._settled_height, len(self.bitcoin.made) - 5)
        depth = min(depth, len(self.bitcoin.made) - self._settled_height)
        undone = self.bitcoin.disconnect(depth) if depth else []
        deposits = [tx for tx in undone if tx.txid not in self.oracle.signed]
        if depth:
            self.bitcoin.add_block(deposits)
        chains = [chain for txid, chain in self.oracle.minable().items() if txid not in self.bitcoin.mempool]
        self.bitcoin.add_block(chains[pick % len(chains)] if chains else [])
        for _ in range(depth - 1):
            self.bitcoin.add_block([])
        self.reached |= {"replaced transaction mined"} if chains else set()
        self.reached |= {"payment undone"} if undone != deposits else set()

    # The books.

    def look(self):
        """Let the service catch up, and compare all payments and invoices with the count."""
        self.serve()
        payments = []
        for name in self.client.wallets:
            with self.client.opened(name) as (_, wallet):
                wallet.sync()
                payments += to_builtins(list_payments(wallet, 1_000))
                for invoice in self.invoices if name == CHANNELS else ():
                    shown_msat = find_invoice(wallet, invoice.payment_hash).received_msat
                    assert shown_msat == self.oracle.received[invoice.payment_hash], "2: a receipt is wrong"
        self.story += [f"  # {p['key']}: {p['status']}, {p['reason']}, final: {p['final']}" for p in payments]
        self.reached |= {f"status: {payment['status']}" for payment in payments}
        self.reached |= {"batch" for payment in payments if payment["members"] > 1}
        for bill in self.oracle.bills:
            self.oracle.hear_status(
                bill, [p for p in payments if p["note"] == bill.name and not p["members"]]
            )
