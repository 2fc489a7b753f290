"""Claims the coins of loop outs, or gives them up. This needs only the chain backend, and neither host nor members.

Any number of processes may drive the same loop out. Each claim is stored before it is broadcast. Only the first
also waits for the state store, and no step blocks for that.

Once a claim is stored, the preimage counts as public, and no cancellation, freeze or silent host stops the claim.
Anybody can pay the lockup's script, so a bad output ends nothing early.
"""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from contextlib import ExitStack, closing, suppress
from hashlib import sha256

from msgspec.structs import replace

from assent._client.channels.kept import has_store, indexed_height, is_kept_to
from assent._client.channels.loop_out import rules
from assent._client.channels.loop_out.rules import CLAIM_VSIZE, DEPTH, SAFE_BLOCKS, Locked
from assent._client.channels.loop_out.watching import LockupWatch
from assent._client.channels.loop_secrets import LoopSecrets, sealing_key
from assent._client.payment_state.events.reporting import Reporter
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import is_proof_overdue, loop_of, open_loops
from assent._client.payment_state.rules.by_channel import SENDING, UNDECIDED, ByChannel
from assent._client.payments.driving.unsent_claims import UnsentNote, may_be_revealed
from assent._client.syncing.state import SyncedWallet, backend_unreachable
from chain.agreeing import CrossChecked
from chain.source import ChainFault, ChainTx, NoEvidence, Source, Tip
from cluster.errors import ChainError, ClusterError
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.records.client.loop_outs import LoopClaim, LoopOutRecord
from cluster.protocol.records.client.payments import StopReason, StopRecord
from cluster.protocol.records.log import Body
from lightning.bolt3.tx import Output
from taproot import CHANGE, WalletPath
from taproot.build import DUST_SATS

__all__ = ["LoopDriver", "claim_fee_sats", "store_awaited", "store_change"]

_AGAIN_S = 60.0
"""How often the chain is read and a claim is broadcast while nothing changes."""

_VANISHED_BLOCKS = 2_016
"""For how long after its timeout a lockup that a reorg has removed is still awaited."""


def claim_fee_sats(wallet: SyncedWallet) -> int:
    """Estimate the fee that gets a claim into the next blocks. Raise ChainError if the backend has no estimate."""
    return math.ceil(CLAIM_VSIZE * max(1, 1.5 * wallet.rate(), wallet.least_rate_kvb() / 1000))


def store_change(ledger: Ledger, before: LoopOutRecord, after: LoopOutRecord, *more: Body) -> bool:
    """Store a changed loop out. Return False, and store nothing, if another process has changed it first."""
    with ledger.locked():
        if loop_of(ledger.book, before.payment) != before:
            return False
        ledger.append([replace(after, at_ms=ledger.now_ms()), *more])
        Reporter(ledger).report_channels()
    return True


def store_awaited(ledger: Ledger, loop: LoopOutRecord, text: str) -> None:
    """Store what a loop out waits for, which is only shown."""
    if ledger.book.rows("SELECT 1 FROM loop_out WHERE payment = ? AND awaited <> ?", loop.payment, text):
        with ledger.book.writing() as db:
            db.execute("UPDATE loop_out SET awaited = ? WHERE payment = ? AND is_open", (text, loop.payment))


class LoopDriver:
    """Drives all open loop outs of a wallet. Call `step` after each sync, also a failed one.

    A command names the `only` one whose preimage it may reveal, since it will not stay for the others' claims.
    """

    def __init__(self, wallet: SyncedWallet, keys: ConnectionKeys, only: bytes = b"") -> None:
        self._wallet, self._key, self._only = wallet, sealing_key(keys), only
        self._drivers: dict[bytes, _Claimer] = {}

    def step(self) -> list[ClusterError]:
        """Take the steps that are due, and return the errors of those that must be tried again."""
        errors, known = list[ClusterError](), self._drivers
        self._drivers = {
            loop.payment: known.get(loop.payment) or _Claimer(self._wallet, self._key, loop)
            for loop in open_loops(self._wallet.book)
            if self._only in {b"", loop.payment} or loop.failure or may_be_revealed(self._wallet.ledger, loop)
        }
        for act in (act for it in self._drivers.values() for act in (it.advance, it.claim_unsynced)):
            try:
                act()
            except ChainFault as fault:
                errors.append(backend_unreachable(str(fault)))
            except ClusterError as error:
                errors.append(error)
        return errors


class _Claimer:
    def __init__(self, wallet: SyncedWallet, key: bytes, loop: LoopOutRecord) -> None:
        self._wallet, self._ledger, self._key, self._loop = wallet, wallet.ledger, key, loop
        self._offer, self._watch = loop.offer, LockupWatch(loop.offer)
        self._script = wallet.book.wallet.script(WalletPath(CHANGE, loop.address_index))
        self._handled: object = None
        self._unsynced_at = 0.0
        self._unsent = UnsentNote(self._ledger, loop.payment)
        self._awaited: tuple[LoopOutRecord, int] | None = None
        """The record whose first claim waits for the store, and a height of the log that includes it."""

    def advance(self) -> None:
        """Take steps until one changes nothing."""
        wallet, payment_id = self._wallet, self._loop.payment
        while (loop := loop_of(wallet.book, payment_id)) and not loop.ended_ms:
            source, tip, payment = wallet.online(), wallet.tip, self._ledger.index.load(payment_id)
            if tip is None or payment is None or payment.channel is None:
                return
            recorded = loop, payment.channel, payment.stop, self._is_withheld(loop)
            inputs = recorded, wallet.backend_and_tip, time.monotonic() // _AGAIN_S
            if inputs == self._handled:
                return
            self._loop, fault = loop, None
            try:
                outputs = self._watch.outputs(source, tip)
            except ChainFault as error:  # a provider can pay the script too often for a server
                fault, outputs = error, self._last_claimed()
                wallet.disconnect()
                wallet.read_blocks()
            # A client that was restored from a copy may have claimed without a record of it.
            if (
                may_be_revealed(self._ledger, loop)
                or self._is_paid(payment.channel)
                or self._unrecorded(outputs)
            ):
                if self._unsent.is_written() and not self._release():
                    continue
                self._follow_claim(outputs, tip, payment.channel)
            else:
                self._await_lockup(next(iter(outputs), None), tip, payment.channel, payment.stop)
            self._handled = inputs
            if fault:
                raise fault

    def claim_unsynced(self) -> None:
        """Go on with a stored claim through each backend that answers, if the sync fails or stands still."""
        wallet, payment_id = self._wallet, self._loop.payment
        synced = wallet.tip if wallet.source else None
        if (synced and not self._is_stale(synced)) or time.monotonic() < self._unsynced_at:
            return
        self._loop = loop_of(wallet.book, payment_id) or self._loop
        outputs, paying = self._last_claimed(), self._ledger.index.channels.load(payment_id)
        if not outputs or paying is None or self._loop.returned:
            return
        self._unsynced_at = time.monotonic() + _AGAIN_S
        with ExitStack() as stack:
            sources, tips = list[Source](), list[tuple[Tip, Source]]()
            for connect in wallet.connect_each:
                with suppress(ChainFault, ClusterError):
                    sources.append(source := stack.enter_context(closing(connect())))
                    tips.append((source.follow(), source))
            if not tips:
                return
            tip, source = max(tips, key=lambda it: it[0].height)  # a height needs proof of work
            query = "SELECT height, block FROM tx WHERE txid = ? AND height IS NOT NULL"
            claims = (claim for claim in self._loop.claims if claim.coin == outputs[0].coin)
            blocks = (row for claim in claims for row in wallet.book.rows(query, claim.txid))
            if tip != synced and not any(source.block_at(height) == block for height, block in blocks):
                self._claim_again(outputs[0], tip, paying, CrossChecked(sources))

    def _is_stale(self, tip: Tip) -> bool:
        return rules.is_stale(tip, self._ledger.now_ms() // 1000)

    def _last_claimed(self) -> list[Locked]:
        """Return the output of the newest claim as the record has it, unless it is known to be gone."""
        if not may_be_revealed(self._ledger, self._loop) or self._loop.failure:
            return []
        claim = self._loop.claims[-1]
        tx = ChainTx(claim.coin[0], self._loop.lockup, (), (), 0)
        return [Locked(claim.coin, claim.sats + claim.fee_sats, tx, claim.height)]

    def _is_paid(self, paying: ByChannel) -> bool:
        return sha256(paying.preimage).digest() == self._offer.payment_hash

    # While the preimage is secret.

    def _await_lockup(
        self, locked: Locked | None, tip: Tip, paying: ByChannel, stop: StopRecord | None
    ) -> None:
        if (loop := self._loop).failure:
            self._end_after(paying)
            return
        fee_sats = self._estimate_sats() if locked else 0
        now_ms = self._ledger.now_ms()  # after the last request, during which the device may have slept
        code, text = rules.obstacle(self._offer, locked, tip, now_ms // 1000, fee_sats) or ("", "")
        may_be_out = paying.can_succeed and paying.progress != UNDECIDED
        is_late = self._offer.timeout - tip.height < SAFE_BLOCKS
        if stop is not None or paying.is_unproven:
            was_held = stop is not None and stop.reason is StopReason.REJECTED and paying.progress == SENDING
            is_its_fault = was_held and (is_late or code == "loop-lockup-short")
            self._give_up(code if is_its_fault else "loop-payment-failed")
        elif is_late:
            # This only keeps the host from sending again. An HTLC that is out stays until the provider fails it.
            stop = StopRecord(now_ms, loop.payment, b"", StopReason.WITHDRAW, "")
            self._give_up(code if may_be_out else "loop-not-sent", stop)
        elif locked and not code and may_be_out:
            self._claim_first(locked, tip, fee_sats)
        else:
            store_awaited(self._ledger, loop, text if locked or paying.progress == SENDING else "")

    def _claim_first(self, locked: Locked, tip: Tip, wanted_sats: int) -> None:
        """With a store, only record the claim. A later step, which checks every rule again, broadcasts it."""
        loop = self._loop
        if not loop.claims and has_store(self._ledger):
            fee_sats = rules.next_fee_sats(self._offer, locked, None, tip.height, wanted_sats)
            with self._ledger.locked():
                if self._is_current():
                    self._unsent.write()
                    self._add_claim(locked, fee_sats, tip)
        elif self._is_withheld(loop):
            store_awaited(
                self._ledger, loop, "the first claim waits for the state store; see `assent status`"
            )
        elif self._release():
            self._claim(locked, tip, wanted_sats, self._wallet.online())

    def _is_withheld(self, loop: LoopOutRecord) -> bool:
        if not loop.claims or may_be_revealed(self._ledger, loop):
            return False
        if self._awaited is None or self._awaited[0] != loop:
            self._awaited = loop, indexed_height(self._ledger)
        return not is_kept_to(self._ledger, self._awaited[1])

    def _release(self) -> bool:
        """Treat the preimage as out from now on. Return False if another process has changed the loop out."""
        with self._ledger.locked():
            if is_current := self._is_current():
                self._unsent.delete()
        return is_current

    def _is_current(self) -> bool:
        return loop_of(self._wallet.book, self._loop.payment) == self._loop

    def _give_up(self, code: str, *more: Body) -> None:
        """Store a failure, and take back an unsent claim so that no standby broadcasts it."""
        loop = self._loop
        after = replace(loop, failure=code)
        if loop.claims:
            after = LoopSecrets.of(loop, self._key).sealed_in(
                replace(after, claims=(), lockup=b""), self._key
            )
        with self._ledger.locked():
            if not may_be_revealed(self._ledger, loop) and self._store(after, *more):
                self._unsent.delete()

    def _end_after(self, paying: ByChannel) -> None:
        if not paying.can_succeed or paying.preimage or paying.is_unproven:
            self._store(replace(self._loop, ended_ms=self._ledger.now_ms()))

    # Once it may be out.

    def _follow_claim(self, outputs: Sequence[Locked], tip: Tip, paying: ByChannel) -> None:
        loop, best, now_ms = self._loop, next(iter(outputs), None), self._ledger.now_ms()
        # A stored claim may never have been broadcast, so only the provider's receipt makes a smaller coin worth it.
        least_sats = 2 * DUST_SATS if self._is_paid(paying) else self._offer.lockup_sats
        mined, depth = self._mined(tip)
        if found := self._unrecorded(outputs):
            self._add_claim(*found, tip)
        elif mined and depth >= DEPTH:
            if loop.returned != mined:
                lockup = next((it.proof for it in outputs if it.coin == mined.coin), loop.lockup)
                self._store(replace(loop, returned=mined, returned_ms=now_ms, lockup=lockup, failure=""))
            elif is_proof_overdue(loop, now_ms):
                self._store(replace(loop, ended_ms=now_ms))
        elif loop.returned:
            self._store(replace(loop, returned=None, returned_ms=0))
        elif mined:
            store_awaited(self._ledger, loop, f"the claim has {depth} of {DEPTH} confirmations")
        elif best and not best.spender and best.sats >= least_sats:
            self._claim_again(best, tip, paying, self._wallet.online())
        elif not self._is_gone(best, tip):
            store_awaited(self._ledger, loop, "the chain no longer shows the provider's coins unspent")
        elif loop.failure:
            self._end_after(paying)
        else:
            self._store(replace(loop, failure="loop-claim-lost"))

    def _mined(self, tip: Tip) -> tuple[LoopClaim | None, int]:
        """Return the largest mined claim with its depth. That of a smaller coin counts only after the timeout."""
        query = "SELECT height FROM tx WHERE txid = ? AND height IS NOT NULL"
        for claim in sorted(self._loop.claims, key=lambda claim: -claim.sats):
            if (
                claim.sats + claim.fee_sats >= self._offer.lockup_sats
                or tip.height > self._offer.timeout + DEPTH
            ):
                for (height,) in self._wallet.book.rows(query, claim.txid):
                    return claim, tip.height - height + 1
        return None, 0

    def _unrecorded(self, outputs: Sequence[Locked]) -> tuple[Locked, int] | None:
        """Return an output that a claim without a record spends, and that claim's fee. A refund has a lock time."""
        known = {claim.txid for claim in self._loop.claims}
        for locked in outputs:
            if (tx := locked.spender) and tx.txid not in known:
                paid_sats = tx.pays[0][1]
                if tx.txid == rules.claim_tx(locked.coin, paid_sats, self._script).txid():
                    return locked, locked.sats - paid_sats
        return None

    def _is_gone(self, best: Locked | None, tip: Tip) -> bool:
        if best and best.spender and best.sats >= self._offer.lockup_sats:
            is_ours = any(claim.txid == best.spender.txid for claim in self._loop.claims)
            return not is_ours and tip.height - best.spent_height + 1 >= DEPTH
        return tip.height > self._offer.timeout + _VANISHED_BLOCKS

    def _claim_again(self, locked: Locked, tip: Tip, paying: ByChannel, source: Source) -> None:
        wanted_sats = self._estimate_sats()
        is_undecided = paying.can_succeed and paying.sent_msat is None and not self._is_paid(paying)
        may_be_late = tip.height >= self._offer.timeout or self._is_stale(tip)
        if len(self._loop.claims) == 1 and may_be_late and is_undecided:  # it may never have been broadcast
            text = "the timeout may have passed, so the claim waits for the payment's end"
            store_awaited(self._ledger, self._loop, text)
        else:
            self._claim(locked, tip, wanted_sats, source)

    def _claim(self, locked: Locked, tip: Tip, wanted_sats: int, source: Source) -> None:
        loop, lockup = self._loop, self._watch.lockup
        last = rules.last_claim(loop.claims, locked.coin)
        fee_sats = rules.next_fee_sats(self._offer, locked, last, tip.height, wanted_sats)
        if (last is None or fee_sats != last.fee_sats) and not self._add_claim(locked, fee_sats, tip):
            return
        claim = rules.claim_tx(locked.coin, locked.sats - fee_sats, self._script)
        claim = replace(claim, spent=(Output(locked.sats, lockup.script),))
        awaited = f"the claim must be mined by block {self._offer.timeout:_}"
        try:
            with suppress(NoEvidence):
                signed = LoopSecrets.of(loop, self._key).signed(claim, lockup.claim)
                source.sender(is_urgent=True).offer(signed)
        except ChainFault:  # its text may quote the witness
            awaited += ", and the chain backend does not take it; choose another with `assent chain use`"
            raise ChainError(
                f"loop out {loop.payment.hex()[:12]}: {awaited}", code="transaction-rejected"
            ) from None
        finally:
            store_awaited(self._ledger, loop, awaited)
        self._loop = loop_of(self._wallet.book, loop.payment) or loop
        if len(self._loop.claims) == 1:  # a second entry records the broadcast
            self._add_claim(locked, fee_sats, tip)

    def _add_claim(self, locked: Locked, fee_sats: int, tip: Tip) -> bool:
        loop, paid_sats = self._loop, locked.sats - fee_sats
        txid = rules.claim_tx(locked.coin, paid_sats, self._script).txid()
        claim = LoopClaim(txid, locked.coin, paid_sats, fee_sats, tip.height)
        after = replace(loop, claims=(*loop.claims, claim), lockup=locked.proof or loop.lockup, failure="")
        return self._store(LoopSecrets.of(loop, self._key).sealed_in(after, self._key))

    def _estimate_sats(self) -> int:
        with suppress(ChainError, ChainFault):
            return claim_fee_sats(self._wallet)
        return self._offer.claim_fee_sats

    def _store(self, after: LoopOutRecord, *more: Body) -> bool:
        return store_change(self._ledger, self._loop, after, *more)
