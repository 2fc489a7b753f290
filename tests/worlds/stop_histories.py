"""Random histories in which somebody says no, on real machines under the ready policies.

Machines are off, restored or wrong about the time, messages are lost, and one of two coordinators may hide stops. A
node is held to a stop only while an honest witness of it can reach that node, since nothing can do better. The checks
read the board's table, so they cover a new kind by themselves.
"""

from contextlib import suppress
from functools import cache
from random import Random

from worlds.boards import authors_of, board_messages, sign
from worlds.members import MemberWorld
from worlds.spends import payment
from worlds.started import RESCUE
from worlds.suppliers import COMPANY, COOLDOWN_MS, DAY_MS, HOUR_MS, Proposing, address
from worlds.world import START_MS

from assent._device.policies.ready import built_in_policy_texts
from cluster.features.pairing.protocol.set_ups import ready_policy
from cluster.protocol.board.payee_drafts import Draft
from cluster.protocol.board.statements import statement_id
from cluster.protocol.board.table import RULES, Sort
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.records.board import STATEMENT
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import read
from cluster.protocol.requests.changes.payee_proposals import Action
from cluster.signer.node.owner_commands import Answer, Freeze, NothingToAnswer, QuarantineEnded, Thaw
from taproot import Network, address_to_script

SETTLE_MS = 20_000
"""How long a witness must have run with a stop before any node is held to it."""

LOSS_EVERY_MS = 20_000
COORDINATORS = ("coord", "second")
TREASURERS = {"ann": ("treasurer",), "ben": ("treasurer",), "cara": ("treasurer",)}
SHAPES = (("company", 2, 3), ("solo", 2, 3), ("company", 2, 3), ("company", 3, 5))
MATTERS = ("pay", "pay", "loosen", "add_payee", "tighten", "freeze", "any_kind")
SKEWS_MS = (0,) * 12 + (25_000, -25_000, 9 * DAY_MS, -9 * DAY_MS)


class Broken(AssertionError):
    """A promise was broken for a statement of this kind."""

    def __init__(self, kind, text):
        super().__init__(f"{kind}: {text}")
        self.kind = kind


class _Cluster(Proposing, MemberWorld):
    def __init__(self, shape, seed=1):
        self.set_up, t, n = shape
        people = TREASURERS if self.set_up == "company" else {}
        super().__init__("", t, n, seed=seed, people=people, coordinators=COORDINATORS)


@cache
def _prepared(shape):
    """Return a wallet and all disks after one key generation, which all histories of this shape share."""
    world = _Cluster(shape)
    for name in world.node_names:
        solo = ready_policy(built_in_policy_texts()["solo"], name, world.roster, RESCUE)
        world.adopt(name, (COMPANY if world.people else solo).partition("\ntests:")[0] + "\n")
    wallet = world.make_wallet()
    world.settle(6_000)
    return wallet, {name: tuple(seat.disk) for name, seat in world.seats.items()}


class Storm(_Cluster):
    """The faults, and the checks that see every step."""

    start_ms = START_MS + 15_000

    def __init__(self, seed):
        shape = SHAPES[seed % len(SHAPES)]
        self.wallet, self._first_disks = _prepared(shape)
        self.plan = Random(seed)
        """Draws what happens, apart from the machines' entropy, so that a seed outlasts a change of their code."""
        self.liar = self.author = None
        self.skews_ms, self._sound_ms, self._stored_ms, self._lost_ms = {}, {}, {}, {}
        self.statements, self.forbidden, self.approved = {}, [], set()
        super().__init__(shape, seed)
        self.liar = self.plan.choice((None, *COORDINATORS))
        self._lie()
        self.hook = self._lose_some

    def clock(self, name):
        return Now(self.now.wall_ms + self.skews_ms.get(name, 0), self.now.monotonic_ms)

    def restart(self, name):
        seat = self.seats[name]
        seat.disk = seat.disk or list(self._first_disks[name])
        self._sound_ms[name] = self.now.monotonic_ms
        super().restart(name)
        if name == self.liar:
            self._lie()

    def skip(self, ms):
        """Let time pass without messages. It does not count for a stop that was still on its way to a coordinator."""
        boards = [machine.board for name in COORDINATORS if (machine := self.seats[name].machine)]
        for name, key in self._stored_ms:
            if name in self.node_names and not all(board.get(key) for board in boards):
                self._stored_ms[name, key] += ms
        self.advance(ms)

    def set_clock(self, name, skew_ms):
        if self.skews_ms.get(name, 0) != skew_ms:
            self.skews_ms[name] = skew_ms
            self._sound_ms[name] = self.now.monotonic_ms

    def restore(self, name, count):
        """Cut a stopped machine's disk back to `count` records."""
        seat = self.seats[name]
        seat.disk = seat.disk[:count]
        self.watch.signed_spends.pop(name, None)

    def _lie(self):
        if self.liar is not None:
            board = self.seats[self.liar].machine.board
            may_read = board.may_read
            board.may_read = lambda member, role, statement: (
                may_read(member, role, statement)
                and (role == "coordinator" or RULES[statement.kind].sort is not Sort.STOP)
            )

    def _lose_some(self, envelope):
        ends, now_ms = frozenset((envelope.sender, envelope.addressee)), self.now.monotonic_ms
        if self.random.random() < 0.1 and self._lost_ms.get(ends, -LOSS_EVERY_MS) + LOSS_EVERY_MS <= now_ms:
            self._lost_ms[ends] = now_ms
            return []
        return [envelope]

    # The promises.

    def perform(self, name, step):
        machine = self.seats[name].machine
        for key in (statement_id(read(it).signed) for it in step.store if it.kind == STATEMENT):
            self._stored_ms[name, key] = self.now.monotonic_ms
            if (kept := machine.board.get(key)) is not None and kept.kind is not StatementKind.RECEIPT:
                self.statements.setdefault(key, kept)
        if name in self.node_names:
            self._check_effects(name, machine, step)
            if machine.catch_up.may_ripen():
                self._check_has_all(name, machine)
        super().perform(name, step)

    def _is_sound(self, name):
        if self.seats[name].machine is None or name == self.liar:
            return False
        has_run = self._sound_ms[name] + SETTLE_MS <= self.now.monotonic_ms
        return has_run and abs(self.skews_ms.get(name, 0)) < 30_000

    def _is_witnessed(self, key):
        return any(
            self._is_sound(name)
            and self.seats[name].machine.board.get(key)
            and self._stored_ms[name, key] + SETTLE_MS <= self.now.monotonic_ms
            for name in (*self.node_names, *COORDINATORS)
        )

    def _check_has_all(self, name, node):
        """A node that counts itself caught up has every stop that an honest machine could have given it."""
        if not any(map(self._is_sound, COORDINATORS)) and (self.liar or any(self.skews_ms.values())):
            return
        if abs(self.skews_ms.get(name, 0)) > 30_000:
            return  # it keeps its state for the 15 seconds in which it takes silence for a slow link
        for key, kept in self.statements.items():
            is_due = kept.rule.sort is Sort.STOP and self.now.wall_ms + 60_000 < kept.statement.until_ms
            if is_due and not node.board.get(key) and self._is_witnessed(key):
                raise Broken(kept.kind, f"{name} has caught up without it")

    def _check_effects(self, name, node, step):
        """A node does nothing that a stop on its board forbids, and signs nothing unasked while it is behind."""
        for record in step.store:
            if record.kind == "signed" and not node.catch_up.may_ripen():
                assert (name, read(record).request_id) in self.approved, f"{name} signs while it is behind"
            for kept, is_against in self.forbidden if record.kind in {"signed", "policy"} else ():
                if node.board.get(kept.id) and is_against(name, record.kind, read(record)):
                    raise Broken(kept.kind, f"{name} has it, and stores a {record.kind} record against it")

    def check_calm(self):
        """With the faults over, every node gets all that survives anywhere, and the links fall silent."""
        self.liar, self.skews_ms, self.hook = None, {}, lambda envelope: [envelope]
        for name in self.seats:
            self.restart(name)
        self.settle(12_000)
        for key, kept in self.statements.items():
            has_it = {name for name, seat in self.seats.items() if seat.machine.board.get(key)}
            is_due = kept.rule.sort is not Sort.FACT and self.now.wall_ms + 60_000 < kept.statement.until_ms
            if is_due and has_it and not has_it >= {*self.node_names, *COORDINATORS}:
                raise Broken(kept.kind, f"only {sorted(has_it)} have it")
        # A coordinator repeats its last round to a device's earlier process for 15 seconds.
        assert not board_messages(self, 9_000) or not board_messages(self, 30_000), "the links go on sending"


class History(Storm):
    """What people do. Each matter is a generator that pauses before the no, and before the last approvals."""

    def run_all(self, matters=MATTERS):
        self.settle(1_000)
        self.bindings = []
        for _ in range(self.plan.choice((1, 1, 2))):
            self._episode(getattr(self, self.plan.choice(matters))())
        self.check_calm()
        for check in self.bindings:
            check()

    def _episode(self, matter):
        random = self.plan
        next(matter)
        self.settle(random.choice((300, 1_500)))
        copies = {name: len(seat.disk) for name, seat in self.seats.items()}
        for name in self.seats:
            self.set_clock(name, random.choice(SKEWS_MS))
            if random.random() < (0.45 if name in self.node_names else 0.1):
                self.stop(name)
        next(matter)
        self.settle(random.choice((20, 1_000, 3_000, 3_000)))
        for name in self.seats:
            if random.random() < (0.8 if name in (*COORDINATORS, self.author) else 0.2):
                self.stop(name)
                if random.random() < 0.7:
                    self.restore(name, copies[name])
            self.set_clock(name, random.choice((0, 0, 0, self.skews_ms.get(name, 0))))
        self.skip(random.choice((0, 2 * HOUR_MS, COOLDOWN_MS)))
        off = [name for name, seat in self.seats.items() if seat.machine is None]
        for name in sorted(off, key=lambda name: random.random() - (name in COORDINATORS) / 2):
            self.restart(name)
            if name in self.node_names or name in COORDINATORS:
                self.settle(random.choice((10, 10, 2_000, SETTLE_MS + 1_000 if name in COORDINATORS else 10)))
        self.settle(2_000)
        for name in self.node_names:
            self.owner(name, QuarantineEnded())
        next(matter, None)
        self.settle(11_000)
        for name in self.seats:
            self.set_clock(name, 0)

    # Commands. One that does not apply just now is refused, as on a screen.

    def started(self, name):
        if self.seats[name].machine is None:
            self.restart(name)
        return self.seats[name].machine

    def owner(self, name, command):
        self.started(name)
        with suppress(NothingToAnswer):
            self.answer(name, command)

    def approver(self, name, is_ready, command):
        self.restart(name)
        person = self.person(name)
        self.perform(name, person.look(None, self.clock(name), self.entropy()))
        if self.run(lambda: is_ready(person), ms=2_500):
            with suppress(ValueError):
                self.perform(name, command(person, self.clock(name), self.entropy()))

    def forbidding(self, author, say_no, is_against):
        """Say no, and note what each stop that the author signs by that forbids."""
        before, self.author = set(self.statements), author
        say_no()
        new = (kept for key, kept in self.statements.items() if key not in before)
        stops = [kept for kept in new if kept.author == self.key(author) and kept.rule.sort is Sort.STOP]
        self.forbidden += [(kept, is_against) for kept in stops if kept.kind not in _BY_THE_WAY]

    def deciders(self, proposer=""):
        """Return who consents and who may cancel: the treasurers, or else the other nodes."""
        names = list(self.people or (name for name in self.node_names if name != proposer))
        return self.plan.sample(names, len(names))

    def reply_to(self, key, name, yes, *, is_policy=False):
        if name not in self.people:
            self.owner(name, Answer(key, yes))
        elif is_policy:
            self.approver(
                name, lambda it: key in it.changes.views, lambda it, *at: it.answer_change(key, yes, *at)
            )
        else:
            is_ready = lambda it: key in it.payees.book.dossiers  # noqa: E731
            self.approver(name, is_ready, lambda it, *at: it.answer_payee(key, yes, *at))

    def says_to(self, key, name, yes):
        if name in self.people:
            self.approver(name, lambda it: key in it.views, lambda it, *at: it.says(key, yes, *at))
        else:
            self.approved |= {(name, key)} if yes else set()
            self.owner(name, Answer(key, yes))

    def propose_draft(self, name, draft):
        with suppress(ValueError):
            return self.propose_to_all(name, draft)

    def newly_says(self, text):
        """Return a predicate on a record: it gives a node a policy with a text that its last one lacks."""

        def is_against(name, kind, entry):
            earlier = [read(record) for record in self.seats[name].disk if record.kind == "policy"]
            return kind == "policy" and text in entry.text and text not in earlier[-1].text

        return is_against

    def new_request(self, sats):
        script = address_to_script(address(self.plan.getrandbits(60)), Network.REGTEST)
        psbt = payment(self.wallet, amount_sats=sats, coins=4, script=script, label=self.entropy().hex())
        self.started("client")
        return self.request(self.wallet, psbt, life_ms=5 * DAY_MS).subject.request_id

    # Matters.

    def pay(self):
        key = self.new_request(300_000)
        yield
        author = self.plan.choice(("client", self.plan.choice(self.node_names), self.deciders()[0]))

        def withdraw():
            client = self.started("client")
            at = self.clock("client"), self.entropy()
            self.perform("client", client.close_requests(self.wallet.wallet_id, [key], *at))

        def is_against(name, kind, entry):
            is_bound = name == author or author not in self.node_names
            return kind == "signed" and entry.request_id == key and is_bound

        self.forbidding(
            author, withdraw if author == "client" else lambda: self.says_to(key, author, False), is_against
        )
        yield
        for name in self.deciders(author):
            if name != author:
                self.says_to(key, name, True)

    def loosen(self):
        proposer, fee = (
            self.plan.choice(self.node_names),
            f"max: {self.plan.randrange(3, 9_000)}_000_001sat",
        )
        head, _, rest = self.text(proposer).partition("fee: {max: ")
        with suppress(NothingToAnswer):
            self.propose_policy(proposer, f"{head}fee: {{{fee},{rest.partition(',')[2]}")
        pending = self.node(proposer).policies.own.pending.get(NO_WALLET)
        key = pending.terms.id if pending else self.entropy()
        author, *others = self.deciders(proposer)
        for name in others if self.people else ():
            self.reply_to(key, name, True, is_policy=True)
        yield
        self.forbidding(
            author, lambda: self.reply_to(key, author, False, is_policy=True), self.newly_says(fee)
        )
        yield
        self.skip(COOLDOWN_MS)

    def add_payee(self):
        proposer, payee = self.plan.choice(self.node_names), address(self.plan.getrandbits(60))
        key = self.propose_draft(proposer, Draft(Action.ADD, (payee,), f"p{payee[-6:]}")) or self.entropy()
        author, *others = self.deciders(proposer)
        for name in others:
            self.reply_to(key, name, True)
        yield
        self.forbidding(author, lambda: self.reply_to(key, author, False), self.newly_says(payee))
        yield
        self.skip(COOLDOWN_MS)

    def tighten(self):
        """Lower the company's limit. Once that has its consents anywhere, it must bind every node in the end."""
        yield
        proposer, before = self.plan.choice(self.node_names), set(self.statements)
        self.started(proposer)
        if self.people and (sats := self.usual(proposer)[0] // 2):
            key = self.propose_draft(
                proposer, Draft(Action.AMOUNTS, parts=self.parts({"usual": f"{sats}sat"}, proposer))
            )
            for name in self.deciders()[:2] if key else ():
                self.reply_to(key, name, True)
            kinds = {StatementKind.LOWERING, StatementKind.LOWERING_CONSENT}
            made = [it for key, it in self.statements.items() if key not in before and it.kind in kinds]
            self.bindings.append(lambda: self._check_lowered(made, sats))
        yield

    def _check_lowered(self, made, sats):
        has_survived = len(made) >= 3 and all(self.coordinator.board.get(kept.id) for kept in made)
        if has_survived and max(self.usual()) > sats:
            raise Broken(StatementKind.LOWERING, f"the nodes have {self.usual()} instead of {sats}")

    def freeze(self):
        yield
        author, is_thawed = self.plan.choice(self.node_names), []
        self.forbidding(
            author,
            lambda: self.owner(author, Freeze(self.wallet.wallet_id)),
            lambda name, kind, entry: kind == "signed" and name == author and not is_thawed,
        )
        yield
        key = self.new_request(20_000)
        self.settle(500)
        for name in self.deciders():
            self.says_to(key, name, True)
        self.settle(3_000)
        is_thawed.append(True)
        self.owner(author, Thaw(self.wallet.wallet_id))

    def any_kind(self):
        """Sign well-formed statements of any kinds in the table, about nothing."""
        yield
        for kind in self.plan.sample(sorted(RULES), 6):
            authors = authors_of(self, kind)
            if not authors:
                continue
            author = self.plan.choice(authors)
            board = self.started(author).board
            known = [
                key
                for key, kept in self.statements.items()
                if kept.rule.sort is not Sort.FACT and board.get(key)
            ]
            if not RULES[kind].follows_subject:
                sign(self, author, kind, subject=self.key(author) if RULES[kind].quota == 1 else None)
            elif known:
                sign(self, author, kind, subject=self.plan.choice(known))
        yield


_BY_THE_WAY = {StatementKind.NODE_REFUSAL, StatementKind.POLICY_END}
"""The stops that a node may sign by itself while its owner does something else."""
