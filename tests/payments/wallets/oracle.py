"""Counts the money by what the chain, the payees and the nodes saw, and compares that with what the client says.

Each failure starts with the number of the promise that was broken:

1. A key or an invoice is paid at most once, by whatever way.
2. "Paid" and "received" are true. A payment that is called unpaid but can still be paid says so.
3. A frozen node signs and approves nothing new, except the rescue, a spend to the wallet itself that its owner
   approves, and a channel's closes and claims.
4. An approved rescue takes every confirmed coin that it may, and names what stays.
5. A refused payment makes no allowed one fail, apart from the documented limits.
6. A rejection or cancellation that was confirmed to its author holds, also at a machine that was off or restored.
7. A client that has missed nothing is not held, a held client's owner can still pay, and a connected node catches up.

The histories have no swaps, phones, closes of channels or node beside a client, and spend no coin of the channel
wallet.
"""

from collections import Counter
from dataclasses import dataclass, field
from functools import lru_cache

import wallycore
from worlds.spends import RESCUE

from chain.source import ChainTx
from cluster.features.channels.protocol.members.payment_orders import PaymentJudged
from cluster.protocol.messages.codec import header_of, open_message
from cluster.protocol.messages.kinds import Decision, Kind
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import AnswerRecord, FinalRecord, SignedRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.payment_orders import is_order
from taproot import OutPoint, WalletPath


@dataclass
class Bill:
    """A debt, which can be paid to `script` or by `invoice`. Several can have the same script and amount.

    If `is_keyed`, all its orders have one key, or retry the payment of the key before. Otherwise all name its invoice.
    `is_given_up` means that the client has called it unpaid for good, and that nobody has ordered it since.
    `most_times` is above 1 once it was ordered by a client that could not know of its earlier orders.
    """

    name: str
    script: bytes
    sats: int
    invoice: str
    payment_hash: bytes
    is_keyed: bool
    shares_payee: bool
    keys: list[str] = field(default_factory=list)
    last_order: dict = field(default_factory=dict)
    is_given_up: bool = False
    most_times: int = 1


class _Receipts(list):
    """Stands in for `Network.received`, for payees that take an invoice's money as often as it comes."""

    def __contains__(self, payment_hash):
        return False

    def __setitem__(self, payment_hash, msat):
        self.append((payment_hash, msat))


class Oracle:
    """`frozen` has each node and wallet id that an owner has frozen, and `received` the msat of our paid invoices."""

    def __init__(self, cluster, bitcoin):
        self.cluster, self.bitcoin = cluster, bitcoin
        self.bills, self.frozen, self.received = [], set(), Counter()
        self.requests, self.notes, self.signed = {}, {}, {}
        self.refusals = {}  # the codes, by txid
        self._booked, self._sent_unfrozen, self.delivered = set(), set(), None
        self._approved_frozen = set()
        self._receipts = cluster.peer.network.received = _Receipts()
        self._first_msat = cluster.peer.balances.theirs_msat

    # What the machines do.

    def see_request(self, envelope):
        if envelope.kind is not Kind.REQUEST:
            return
        message = self.cluster._open(envelope)
        if not is_order(message.body.psbt):
            unsigned = wallycore.psbt_extract(
                wallycore.psbt_from_bytes(message.body.psbt, 0), wallycore.WALLY_PSBT_EXTRACT_NON_FINAL
            )
            tx = self.requests[message.header.request_id] = ChainTx.read(
                bytes(wallycore.tx_to_bytes(unsigned, 0))
            )
            self.notes.setdefault(tx.txid, set()).update(message.body.note.split())

    def see_step(self, name, step):
        for record in step.store:
            entry = read(record)
            if isinstance(entry, FinalRecord):
                tx = self.bitcoin.learn(ChainTx.read(entry.transaction))
                self.signed[tx.txid] = tx
            elif isinstance(entry, AnswerRecord) and entry.yes and entry.request_id in self.requests:
                if (name, record.wallet_id) in self.frozen:
                    self._approved_frozen.add((name, self.requests[entry.request_id].txid))
            elif isinstance(entry, SignedRecord):
                self._check_may_approve(name, record.wallet_id, entry.request_id)
            elif isinstance(entry, PaymentBooked) and (name, entry.request_id) not in self._booked:
                self._booked.add((name, entry.request_id))
                self._check_may_approve(name, record.wallet_id, entry.request_id)
        for outgoing in step.send if name in self.cluster.node_names else ():
            if all(frozen != name for frozen, _ in self.frozen):
                self._sent_unfrozen.add(outgoing.signature)
            if header_of(outgoing.letter).kind is Kind.VERDICT:
                self._see_verdict(
                    name, open_message(outgoing.letter, outgoing.signature, self.cluster.key(name))
                )

    def see_reply(self, member, order, reply):
        """Check a member's reply to the host, and pass it on. A freeze cannot stop one that is on its way."""
        if isinstance(reply, PaymentJudged) and self.delivered.signature not in self._sent_unfrozen:
            name, header = self.cluster.node_names[member], header_of(order.request.letter)
            if header.request_id not in self._approved_in_log(name):
                self._check_may_approve(name, header.wallet_id, header.request_id)
        return reply

    def _approved_in_log(self, name):
        return {held.payment.id for held in self.cluster.state_at(name).payments if held.is_approved}

    def _see_verdict(self, name, message):
        request_id = message.header.request_id
        if message.body.decision is Decision.APPROVE and request_id in self.requests:
            self._check_may_approve(name, message.header.wallet_id, request_id)
        elif message.body.decision is Decision.REFUSE and request_id in self.requests:
            self.refusals.setdefault(self.requests[request_id].txid, set()).update(message.body.codes)

    def _check_may_approve(self, name, wallet_id, request_id):
        if (name, wallet_id) not in self.frozen or self.is_rescue(request_id):
            return
        tx = self.requests.get(request_id)
        [wallet] = (wallet for wallet in self.cluster.wallets.values() if wallet.wallet_id == wallet_id)
        stays = tx is not None and all(script in _scripts_of(wallet.public) for script, _ in tx.pays)
        assert stays, f"3: {name} approves while frozen"
        assert (name, tx.txid) in self._approved_frozen, f"3: {name} approves while frozen, without its owner"

    def is_rescue(self, request_id):
        return request_id in self.requests and {to for to, _ in self.requests[request_id].pays} == {RESCUE}

    # The count.

    def coins(self, wallet):
        """Return the outpoints of a wallet's confirmed coins."""
        scripts = _scripts_of(wallet.public)
        return {point for point in self.bitcoin.unspent if self.bitcoin.outputs[point][0] in scripts}

    def minable(self):
        """Return each signed transaction that can still be mined, with the unconfirmed ones that it needs."""
        chains = {}
        for tx in self.signed.values():
            parents = (chains.get(point.txid, []) for point in tx.spends)
            chain = [*dict.fromkeys(parent for chain in parents for parent in chain), tx]
            if self.bitcoin._valid(chain) == chain:
                chains[tx.txid] = chain
        return chains

    def outputs_for(self, bill, tx):
        is_meant = not bill.shares_payee or bill.name in self.notes.get(tx.txid, ())
        return tx.pays.count((bill.script, bill.sats)) if is_meant else 0

    def times_paid(self, bill, also=()):
        """Return how often the payee has the money, once the transactions in `also` are mined too."""
        txs = [*(tx for _, tx in self.bitcoin.mined.values()), *also]
        by_channel = sum(payment_hash == bill.payment_hash for payment_hash, _ in self._receipts)
        return by_channel + sum(self.outputs_for(bill, tx) for tx in txs)

    def most_paid(self, bill):
        """Return how often the payee gets the money if a miner and the coordinator help it."""
        chains = [chain for chain in self.minable().values() if self.outputs_for(bill, chain[-1])]
        blocks = [[], *(self.bitcoin._valid([*first, *second]) for first in chains for second in chains)]
        held_msat = sum(part.msat for part in self.cluster.peer.network.held.get(bill.payment_hash, ()))
        return max(self.times_paid(bill, block) for block in blocks) + held_msat // (1000 * bill.sats)

    # The promises.

    def check(self):
        for bill in self.bills:
            most = self.most_paid(bill)
            assert most <= bill.most_times, f"1: {bill.name} can be paid twice"
            assert not (most and bill.is_given_up), f"2: {bill.name} was called unpaid, and can be paid"
        if self.cluster.peer.is_quiet:
            counted_msat = self._first_msat + self.received.total() - sum(msat for _, msat in self._receipts)
            assert self.cluster.peer.balances.theirs_msat == counted_msat, "1: the channel's balance is off"

    def hear_outcome(self, bill, outcome, payment):
        """Check the `outcome` and `payment` of an answer about a bill."""
        if outcome in {"paid", "already_paid"}:
            assert self.times_paid(bill, self.bitcoin.mempool.values()), f"2: {bill.name} is called paid"
        elif outcome == "not_paid" and not (payment and payment["retried_by"]):
            assert not self.times_paid(bill), f"2: {bill.name} is paid, and called unpaid"
            if payment is None or payment["final"]:
                assert not self.most_paid(bill), f"2: {bill.name} is called unpaid, and can be paid"

    def hear_status(self, bill, payments):
        """Check all payments of a bill, as wallets list them that have just been synced."""
        confirmed = sum(payment["status"] == "confirmed" for payment in payments)
        assert confirmed == self.times_paid(bill), f"2: {bill.name} has {confirmed} confirmed payments"
        is_duplicate = any(payment["reason"] == "duplicate" for payment in payments)
        assert confirmed or not is_duplicate, f"2: {bill.name} is called paid by another payment"
        bill.is_given_up = not confirmed and all(payment["final"] for payment in payments)

    def hear_rescue(self, name, report, reserve):
        """Check the mempool after an approved rescue, and its report. The policy forbids spending `reserve`."""
        wallet, pool = self.cluster.wallets[name], self.bitcoin.mempool.values()
        spent, scripts = {point for tx in pool for point in tx.spends}, _scripts_of(wallet.public)
        staying = self.coins(wallet) - spent
        assert staying <= {reserve}, "4: the rescue left a confirmed coin"
        code = report.get("error", {}).get("code")
        assert code in {None, "refused-by-nodes" if staying else "wallet-empty"}, (
            f"4: the rescue ends with {code}"
        )
        assert set(map(str, staying)) <= report["left_out"].keys(), "4: the rescue does not name the reserve"
        ours = [tx for tx in pool if self.bitcoin.outputs[tx.spends[0]][0] in scripts]
        change = {OutPoint(tx.txid, n) for tx in ours for n, (to, _) in enumerate(tx.pays) if to in scripts}
        assert len(staying | change - spent) <= report["left"] + report["stay"], "4: the rescue hides change"
        paying = [tx for tx in ours if any(to not in {*scripts, RESCUE} for to, _ in tx.pays)]
        assert len(paying) <= len(report["unconfirmed_payments"]), "4: the rescue hides a payment"
        others = {other for other, wallet in self.cluster.wallets.items() if self.coins(wallet) - spent}
        named = {other["wallet"] for other in report["other_wallets"]}
        assert others - {name} <= named, "4: the rescue hides a wallet"


@lru_cache
def _scripts_of(public):
    return {public.script(WalletPath(branch, index)) for branch in (0, 1) for index in range(48)}
