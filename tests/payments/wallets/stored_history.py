"""Histories with a state store, takeovers and restored folders. No key may pay twice, whatever is lost."""

from random import Random

from payments.computer import Crash
from payments.wallets.drawing import Start
from payments.wallets.history import WalletsHistory
from payments.wallets.machines import SAVINGS
from payments.wallets.oracle import Oracle
from payments.wallets.stored_machines import HOME, OFFICE, StoredClient

from assent._client.keeping import NotKept, keep_all
from cluster.protocol.messages.codec import header_of
from cluster.protocol.records.client.own import BehindSign

_PICK = [0, 0, 0, 1, 2]
_BY = ["terminal", "terminal", "token", "batch"]
_ACTS = (
    (8, "pay", {"kind": ["small", "small", "rent", "asks", "asks", "forbidden"], "by": _BY}),
    (1, "pay_batch", {"count": [2, 5], "rounds": [2, 8]}),
    (5, "repeat", {"pick": _PICK, "by": _BY}),
    (1, "retry", {"pick": _PICK, "by": ["terminal"]}),
    (5, "change", {"command": ["cancel", "cancel", "bump"], "pick": _PICK}),
    (4, "serve", {"rounds": [2, 8]}),
    (1, "move", {}),
    (2, "resend", {"is_rebuilt": [True, False]}),
)
_EVENTS = (
    (5, "take_over", {}),
    (1, "back_up", {}),
    (2, "restore", {}),
    (3, "answer", {}),
    (2, "mine", {"blocks": [1, 1, 6]}),
    (1, "reorganise", {"pick": _PICK}),
    (1, "wait", {"hours": [25]}),
)
_FAULTS = ["none"] * 4 + ["down", "hangs", "lost answer", "killed", "elsewhere"]


class StoredOracle(Oracle):
    """Also checks promise 8: the store has every request and transaction that pays somebody."""

    client = None
    breach = ""

    def __init__(self, cluster, bitcoin):
        super().__init__(cluster, bitcoin)
        bitcoin.on_send = self._see_broadcast

    def _is_urgent(self, txid):
        return bool({"cancels", "rescue"} & self.notes.get(txid, {"rescue"}))

    def unstored_requests(self):
        stored = {header_of(entry.request.letter).request_id for entry in self.client.stored("request")}
        return [self.requests[request_id].txid for request_id in self.requests.keys() - stored]

    def see_request(self, envelope):
        known = len(self.requests)
        super().see_request(envelope)
        if len(self.requests) > known and not all(map(self._is_urgent, self.unstored_requests())):
            self.breach = "8: a request left before the store had it"

    def _see_broadcast(self, tx):
        self.client.power.use("a broadcast")
        is_stored = any(entry.transaction == tx.raw for entry in self.client.stored("final"))
        if not (is_stored or self._is_urgent(tx.txid)):
            self.breach = "8: a transaction left before the store had it"

    def check(self):
        super().check()
        assert not self.breach, self.breach
        signs = {hold.sign for hold in self.client.stored("client-behind")}
        if signs and self.client.has_overtaken_stop():
            signs.discard(BehindSign.SET_ASIDE)
        assert self.unstored_requests() or not signs, "8: the writer is held"

    def hear_outcome(self, bill, outcome, payment):
        super().hear_outcome(bill, outcome, payment)
        if outcome == "not_paid":
            assert self.client.here == self.client.writer, "8: not paid, says a deposed writer"
            stopped = {stop.payment.hex() for stop in self.client.stored("payment-stop")}
            assert not payment or stopped & {payment["id"], payment["batch"]}, "8: not paid, but not stored"


class StoredHistory(WalletsHistory):
    """Each step is a new process. `answered` is what the last command printed."""

    def __init__(self, client):
        super().__init__(client, StoredOracle)
        self.answered = None
        self.oracle.client = client
        keep_all(client.datadir)
        client.back_up()

    def take(self, step, fault="none", after=0, **arguments):
        """Take a step, in which the `fault` begins `after` so many waits, writes or other effects."""
        client = self.client
        client.waits = 0
        self.story.append(f"# on {client.here}; fault: {fault} after {after}")
        self._plant(fault, after)
        client.restart()
        try:
            super().take(step, **arguments)
            client.upload()
        except Crash:
            self.reached.add(f"killed after {client.power.last or 'nothing'}")
        finally:
            self.was_killed = (client.power.left or 0) < 0
            client.power.left = None
            client.hangs = client.faults.is_down = False
            client.faults.lost_answers = 0
            client.faults.before_writes.clear()
            client.turn_to(client.writer)
        self.cluster.run(ms=100)
        self.oracle.check()
        return self.answered

    def _plant(self, fault, after):
        client, faults = self.client, self.client.faults
        begin = {
            "down": lambda: setattr(faults, "is_down", True),
            "hangs": lambda: setattr(client, "hangs", True),
            "lost answer": lambda: setattr(faults, "lost_answers", 1),
        }.get(fault)
        if fault == "killed":
            client.power.left = after
        elif fault == "elsewhere":
            client.turn_to(OFFICE if client.writer == HOME else HOME)
        elif begin and after:
            faults.before_writes += [*[lambda: None] * (after - 1), begin]
        elif begin:
            begin()

    def _type(self, *words):
        self.answered = super()._type(*words)
        return self.answered

    def _submit(self, *arguments, **options):
        if self.current not in self.client.wallets:
            return {}
        answer = super()._submit(*arguments, **options)
        try:
            keep_all(self.client.datadir)  # as the HTTP API does before it replies
        except NotKept:
            return {}
        return answer

    def retry(self, pick=0, **changes):
        """Keep the new key in any case, since a program that gets no answer must repeat it."""
        bill = self._bill(pick)
        bill.keys.append(f"{bill.name}.{len(self.story)}")
        self._order(bill, **bill.last_order | changes)

    def type(self, words):
        self._type(*words)

    def resend(self, is_rebuilt):
        if is_rebuilt:
            self.lose_database()
        self._type("balance", "--wallet", SAVINGS)

    def take_over(self):
        self.client.take_over()
        self.client.back_up()
        self.reached.add("taken over")

    def back_up(self):
        self.client.back_up()

    def restore(self):
        self.client.restore()
        self.reached.add("restored")

    def begin(self):
        self.client.begin()

    def repeat_all(self):
        for pick in range(len(self.oracle.bills)):
            self.repeat(pick)


class StoredStart(Start):
    def _begin(self, cluster, patch, capsys):
        return StoredHistory(StoredClient(cluster, self._root, patch, capsys))

    def _steps_of(self, seed):
        random, rules = Random(seed), (*_ACTS, *_EVENTS)
        yield "fund", {"coins": random.randint(2, 4)}
        for rule in (_ACTS[0], *random.choices(rules, [weight for weight, _, _ in rules], k=13)):
            arguments = {name: random.choice(values) for name, values in rule[2].items()}
            if rule in _ACTS:
                fault = random.choice(_FAULTS)
                arguments |= {"fault": fault, "after": random.randrange(12 if fault == "killed" else 3)}
            yield rule[1], arguments
        for step in ("take_over", "repeat_all", "answer", "serve"):
            yield step, {}
        if seed % 3 == 0:
            yield "rescue", {"fault": "hangs"}
        yield "reorganise", {}
        yield "mine", {"blocks": 6}
        yield "look", {}
