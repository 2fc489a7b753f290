"""The further steps of a company's history: two clients, treasurers, and machines that are off or restored."""

import re
from collections import Counter
from contextlib import contextmanager, suppress

from payments.wallets.company_machines import CLIENTS
from payments.wallets.company_oracle import CHAIN, CHANNEL, CompanyOracle, Proposal
from payments.wallets.history import BILL_SATS, WalletsHistory, _address, _code
from worlds.channel_members import HOST, OTHER
from worlds.homely import PASS
from worlds.paper_queue import script_of
from worlds.suppliers import COOLDOWN_MS, HOUR_MS

from assent._client.datadir.held_programs import hold_of
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import NothingToAnswer, Thaw

_REPEAT = re.compile(
    r"\brepeat (?:this|the) command|\brun (?:this|the|the same) command again|pay the same again"
)
_NEW_KEY = re.compile(r"\bnew (?:--)?key\b")


def advised_words(words, text, new_key):
    """Return the `pay` command that an error's text advises after `words`, or None.

    A clause that names `--again` or another bill tells how to pay twice on purpose, and is left out.
    """
    text = "; ".join(clause for clause in text.split("; ") if not re.search("--again|another bill", clause))
    added = {"--key": new_key} if _NEW_KEY.search(text) else {}
    added |= dict(re.findall(r"(--replaces) ([0-9a-f]{8,})", text))
    if not (added or _REPEAT.search(text) or "with --queue" in text):
        return None
    words = list(words)
    for option, value in added.items():
        at = words.index(option) if option in words else len(words)
        words[at : at + 2] = option, value
    return words + ["--queue"] * ("with --queue" in text)


class CompanyHistory(WalletsHistory):
    """Ann refuses and cancels, while Ben and Cara approve whatever they are shown."""

    def __init__(self, clients):
        super().__init__(clients, CompanyOracle)
        self._tokens = {CLIENTS[0]: self._token}
        clients.turn_to(CLIENTS[1])
        self._tokens[CLIENTS[1]] = self._new_token()
        self.turn_to(CLIENTS[0])
        self._errors, self._used, self._off = {}, set(), []
        self._copied, self._copy, self._since_copy, self._forgotten = None, None, set(), set()
        self._alone_ms, self._is_resumed = Counter(), False
        self._only_at_coordinator = []

    # The clients.

    def turn_to(self, client):
        self.client.turn_to(client)
        self._token = self._tokens[client]

    def _type(self, *words):
        answer = super()._type(*words)
        if words[0] == "pay":
            text = answer["error"]["text"] if _code(answer) else ""
            self._errors[words[words.index("--note") + 1]] = self.cluster.user, words[1:], text
        return answer

    def _order(self, bill, way, by, wallet):
        user = self.cluster.user
        way = "link" if way == "address" and not bill.is_keyed else way
        has_key = bill.is_keyed or len(bill.keys) > 1 or by != "terminal"
        form = "invoice" if "invoice" in way else None if has_key else way
        chosen = CHAIN if way == "address" else None if (way, by) == ("link", "terminal") else CHANNEL
        # A held client's owner can still pay, and answers for the programs that he resumes.
        is_anew = (user, bill.name) in self._forgotten and (by == "terminal" or self._is_resumed)
        self.oracle.see_order(bill, (user, is_anew), form, chosen)
        self._used.add(user)
        self._since_copy.add((user, bill.name))
        return super()._order(bill, way, by, wallet)

    def repeat_elsewhere(self, pick=0):
        """Give the other client the same order, and go on there."""
        self.turn_to(next(name for name in CLIENTS if name != self.cluster.user))
        self.repeat(pick)

    def follow_advice(self, pick=0, times=2):
        """Do what the errors about a bill advise. This is no new order, so it excuses no payment."""
        bill = self._bill(pick)
        for _ in range(times):
            user, words, text = self._errors.get(bill.name, (None, (), ""))
            key = f"{bill.name}.{len(self.story)}"
            if (words := advised_words(words, text, key)) is None:
                return
            self.turn_to(user)
            bill.is_given_up = False
            self._since_copy.add((user, bill.name))
            answer = self._type("pay", *words)
            bill.keys += [key] * ((answer.get("payment") or {}).get("key") == key)
            self.oracle.hear_outcome(bill, answer.get("outcome"), answer.get("payment"))
            self.reached.add("advice followed")

    def resume(self):
        """Resume each wallet of the restored client that is held.

        The command decides what is paid, unless a match from before the deadline belongs to another bill.
        """
        self.turn_to(self._copied)
        for name in self.cluster.wallets:
            review = self._type("service", "resume", "--wallet", name, "--list")
            if review["reason"] or review["payments"]:
                accept = [] if any(map(self._is_mismatched, review["payments"])) else ["--accept-matches"]
                decide = "--next-index", "0", "--forget-keys", *accept, "--pay-unmatched", *PASS
                answer = self._type("service", "resume", "--wallet", name, *decide)
                assert not _code(answer), "stuck: the owner cannot resume"
                self._is_resumed = True
                self.reached |= {f"resumed: {end}" for end in ("paid", "unpaid", "undecided") if answer[end]}

    def _is_mismatched(self, held):
        """Return True if a held payment's only match is in time, but has paid an equal bill from after the backup."""
        if len(held["paid_by"]) != 1 or held["late_matches"]:
            return False
        tx = self.oracle.signed[bytes.fromhex(held["paid_by"][0])[::-1]]
        paid = [bill for bill in self.oracle.bills if self.oracle.outputs_for(bill, tx)]
        return bool(paid) and all(
            bill.shares_payee
            and held["key"] not in bill.keys
            and (self._copied, bill.name) in self._forgotten
            for bill in paid
        )

    def look(self):
        for name in sorted(self._used):
            self.turn_to(name)
            super().look()
            with self.client.opened() as (session, _):
                holds = [
                    hold_of(session.book, entry.charter.wallet_id) for entry in session.book.wallets.values()
                ]
            assert name == self._copied or not any(holds), f"7: {name} is held, and has missed nothing"

    def pay_by_hand(self):
        """Pay a new payee from a fresh coin, as the owner can even while the client is held."""
        self.thaw()
        coin = self.deposit(self.current)
        bill = _address(script_of(900)), "12000sat", "--coins", str(coin), "--fee", "9sat/vB"
        answer = self._type("pay", *bill, "--wallet", self.current, "--note", "by-hand", "--wait", "20s")
        assert answer["outcome"] == "paid", "7: the owner cannot pay"
        self.reached.add("paid by hand")

    # The treasurers.

    @contextmanager
    def _device(self, name):
        """Run a treasurer's device for one command, and yield it with a function that takes one of its actions."""
        cluster = self.cluster
        cluster.restart(name)
        yield (
            cluster.person(name),
            lambda act, *given: cluster.perform(name, act(*given, cluster.now, cluster.entropy())),
        )
        cluster.stop(name)

    def _reply_to_payments(self, name, yes):
        """Answer all open requests, and return those for which the device confirms that."""
        with self._device(name) as (person, do):
            do(person.look, None)
            self.cluster.run(lambda: person.is_loaded, ms=3_000)
            views = [view for view in person.views.values() if not view.subject.claims_rescue]
            for view in views:
                with suppress(ValueError):  # it has just expired
                    do(person.says, view.subject.request_id, yes)
            self.cluster.run(lambda: all(view.is_delivered or view.over for view in views), ms=3_000)
        return [view for view in views if view.is_delivered and not view.fault]

    def approve(self):
        for name in ("ben", "cara"):
            self.reached |= {"approved" for _ in self._reply_to_payments(name, yes=True)}
        self.cluster.run(ms=1_000)

    def refuse(self):
        """Refuse all open requests. That binds only a tier that asks, and so not a small bill."""
        for view in self._reply_to_payments("ann", yes=False):
            tx = self.oracle.requests.get(view.subject.request_id)
            for bill in self.oracle.bills:
                is_meant = self.oracle.outputs_for(bill, tx) if tx else bill.name == view.letter.body.note
                if is_meant and bill.sats >= BILL_SATS["asks"]:
                    self.oracle.see_refusal(bill, CHAIN if tx else CHANNEL)
                    self.story.append(f"  # the refusal of {bill.name} is confirmed")
                    self.reached.add(f"refused: {CHAIN if tx else CHANNEL}")

    def propose(self, what="payee", node="node0"):
        """Propose a payee, or a looser policy for one node, with two consents."""
        cluster, number = self.cluster, len(self.oracle.proposals) + 1
        if not (cluster.is_on(HOST) and cluster.is_on(node)):
            return
        if what == "payee":
            mark = _address(script_of(700 + number))
            proposal = Proposal(
                cluster.propose_payee("ben", mark, f"supplier-{number}"), mark, cluster.node_names, True
            )
            cluster.stop("ben")
        else:
            mark = f"max: {500_000 + number}sat"
            cluster.propose_policy(node, re.sub(r"max: [\d_]+sat", mark, cluster.text(node)))
            cluster.settle()
            [change] = cluster.node(node).policies.own.pending.values()
            proposal = Proposal(change.terms.id, mark, (node,), False)
            self._reply_to(proposal, "ben", yes=True)
        self._reply_to(proposal, "cara", yes=True)
        self.oracle.proposals.append(proposal)

    def cancel_proposal(self):
        for proposal in self.oracle.proposals[-1:]:
            if self._reply_to(proposal, "ann", yes=False):
                proposal.barred = {
                    name for name in proposal.nodes if not self.cluster.has_adopted(name, proposal.mark)
                }
                self.story.append(f"  # the cancellation is confirmed for {sorted(proposal.barred)}")
                self.reached.add(f"cancelled: {'payee' if proposal.is_payee else 'policy'}")

    def expect_caught_up(self):
        """Check that every node lets its waits end, now that all machines run."""
        for name in self.cluster.node_names:
            assert self.cluster.node(name).catch_up.may_ripen(COOLDOWN_MS), f"7: {name} never catches up"

    def _reply_to(self, proposal, name, yes):
        """Consent or cancel. Return True if a node confirms that, or the coordinator has it for a node that is off."""
        cluster = self.cluster
        with self._device(name) as (person, do):
            cluster.run(lambda: person.has_proposals, ms=3_000)
            if proposal.is_payee:
                shown, answer = person.payees.book.dossiers.get(proposal.id), person.answer_payee
            else:
                shown, answer = person.changes.views.get(proposal.id), person.answer_change
            if shown is None or not cluster.is_on(HOST):
                return False
            try:
                do(answer, proposal.id, yes)
            except ValueError:  # it has ended
                return False
            cluster.run(ms=500)
        if not yes and set(proposal.nodes).isdisjoint(cluster.nodes_on):
            self._only_at_coordinator.append(proposal)
        return True

    # The machines.

    def add_coordinator(self):
        self.cluster.restart(OTHER)
        self.cluster.run(ms=12_000)
        self.reached.add("two coordinators")

    def stop(self, machines=("node0",)):
        for name in filter(self.cluster.is_on, machines):
            self.cluster.stop(name)
            self._off.append(name)

    def start(self, count=4, gap_s=0):
        """Start machines in the order in which they were stopped."""
        for name in self._off[:count]:
            self._off.remove(name)
            self.cluster.restart(name)
            self.cluster.run(ms=1_000 * gap_s)
            self.reached.add(f"started: {name}")
        self.cluster.run(ms=12_000)

    def wait(self, hours):
        """Let hours pass. A node that reaches no coordinator for a whole cooldown goes on without."""
        for name in () if self.cluster.is_on(HOST) else self.cluster.nodes_on:
            self._alone_ms[name] += hours * HOUR_MS
            for proposal in self.oracle.proposals if self._alone_ms[name] > COOLDOWN_MS - HOUR_MS else ():
                proposal.barred.discard(name)
        self.cluster.advance(hours * HOUR_MS)
        self.cluster.run(ms=11_000)
        for proposal in self.oracle.proposals:
            if any(proposal.mark in self.cluster.text(name) for name in self.cluster.nodes_on):
                self.reached.add(f"in force: {'payee' if proposal.is_payee else 'policy'}")

    def back_up(self, machine="client"):
        self._copied, self._since_copy = machine, set()
        self._only_at_coordinator.clear()
        if machine in CLIENTS:
            self.client.back_up(machine)
        else:
            self._copy = self.cluster.copy_of(machine)

    def restore(self):
        """Put the copy back, and start the machine."""
        name = self._copied
        self.reached.add(f"restored: {name}")
        if name in CLIENTS:
            self.client.restore(name)
            self.turn_to(name)
            self._forgotten = {order for order in self._since_copy if order[0] == name}
            self._errors.clear()
            return
        self.oracle.frozen = {frozen for frozen in self.oracle.frozen if frozen[0] != name}
        for proposal in self._only_at_coordinator if name == HOST else ():
            proposal.barred.clear()  # its author was told that no node has confirmed the cancellation
        self._off = [other for other in self._off if other != name]
        self.cluster.restore(name, self._copy)
        self.cluster.run(ms=12_000)

    def end_quarantines(self):
        if self.cluster.end_quarantines():
            self.reached.add("quarantine")
            self.cluster.run(ms=3_000)

    def thaw(self):
        self.oracle.frozen = {frozen for frozen in self.oracle.frozen if frozen[0] in self._off}
        for name in self.cluster.nodes_on:
            with suppress(NothingToAnswer):
                self.cluster.answer(name, Thaw(NO_WALLET))
