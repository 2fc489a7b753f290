"""The course of a visit: is this disk the newest, then wallets, policies, the payment, a drill, a pool."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from cluster.errors import StateError
from cluster.machine.turn import Turn
from cluster.messages.codec import BadMessage
from cluster.messages.kinds import NO_ID, KeygenFault, Kind, SignedMessage
from cluster.messages.offline import Drilled
from cluster.messages.states import Stage
from cluster.node.owner_commands import Answer, CopyShown, PolicyProposed, QuarantineEnded
from cluster.node.plans import Plan
from cluster.offline import changes
from cluster.offline.owner import Owner
from cluster.offline.round_trip import OfflineRun, refusing
from cluster.offline.signing import sign
from cluster.records.drills import DrillPassed, DrillSigned
from cluster.requests.drills import alone, round_id
from cluster.wallets.scheme import Signer
from cluster.wallets.wallet import Wallet

_OF_OTHERS = frozenset({Kind.POLICY_RELAY, Kind.PERSON_RELAY, Kind.KEYGEN_FINAL})
"""What an honest coordinator may bring in vain: it is left out, and the visit goes on."""


@dataclass(frozen=True, slots=True)
class Wishes:
    """What the owner wants beside the bundle: a new policy, pools of this size, an older bundle taken."""

    policy: PolicyProposed | None = None
    pool: int = 0
    older: bool = False


def attend(visit: OfflineRun, owner: Owner, wishes: Wishes) -> SignedMessage | None:
    """Do all that the bundle and the owner ask; the answer, if there is anything to carry back."""
    if not wishes.older:
        visit.check_age()
    with refusing():
        if not visit.begin():
            _older_copy(visit, owner)
        _receive(visit, owner)
        _wallets(visit, owner)
        if visit.brought.header.request_id == NO_ID:
            _policies(visit, owner)
        else:
            sign(visit, owner)
        if wishes.policy is not None:
            changes.propose(visit, wishes.policy, owner)
        for wallet in [one for one in visit.node.keygen.wallets.values() if one.may_sign]:
            if visit.brought.bundle.drill is not None:
                visit.drilled.append(visit.do(partial(_drill, visit, wallet, visit.brought.bundle.drill)))
                owner.tell(f"wallet {wallet.charter.name}: signed the drill, which moves no money")
            if wishes.pool:
                visit.do(partial(_new_pool, visit, wallet, wishes.pool))
        return visit.answer()


def _older_copy(visit: OfflineRun, owner: Owner) -> None:
    heads = visit.node.heads
    why = "this device's records are an older copy: its anchor, or another node, knows of later ones"
    if heads.quarantine is None:
        why = f"this device's anchor vouches for nothing ({heads.anchor_fault})"
    if not owner.accepts_loss(why):
        raise StateError(f"{why}; nothing is signed until that is mended or accepted")
    visit.owner_says(QuarantineEnded())


def _receive(visit: OfflineRun, owner: Owner) -> None:
    for message in visit.brought.letters:
        try:
            visit.receive(message)
        except BadMessage as bad:
            if message.header.kind not in _OF_OTHERS and not bad.code.startswith("keygen-"):
                raise
            owner.tell(f"a letter in the bundle is left out ({bad})")
    for fault in (one.body for one in visit.said if isinstance(one.body, KeygenFault)):
        owner.tell(f"a key could not be made ({fault.code}); the answer tells the others")


def _wallets(visit: OfflineRun, owner: Owner) -> None:
    """The next step of each wallet that the bundle is about."""
    keygen = visit.node.keygen
    named = {message.header.request_id for message in visit.brought.letters}
    for plan in [one for one in keygen.plans.values() if one.digest in named]:
        if plan.stage is Stage.PROPOSED and plan.expires_at_ms >= visit.now.wall_ms:
            visit.owner_says(Answer(plan.digest, owner.wants_wallet(plan, keygen.question(plan))))
        if plan.stage is Stage.AGREED:
            visit.do(partial(keygen.deal_ahead, plan, visit.maker))
        if plan.stage is Stage.MADE:
            visit.owner_says(CopyShown(plan.charter.wallet_id, owner.keeps_copy(plan)))
        _tell_stage(plan, owner)


def _tell_stage(plan: Plan, owner: Owner) -> None:
    steps = (Stage.AGREED, Stage.UNDECIDED, Stage.COPIED)
    if plan.stage in steps:
        owner.tell(
            f"wallet {plan.charter.name}: step {steps.index(plan.stage) + 1} of 3 of its key is done here"
        )


def _policies(visit: OfflineRun, owner: Owner) -> None:
    changes.go_on(visit, owner)
    for question in visit.node.policies.questions(visit.now.wall_ms):
        yes = owner.consents(question)
        if yes is not None:
            visit.owner_says(Answer(question.subject, yes))


def _drill(visit: OfflineRun, wallet: Wallet, nonce: bytes, turn: Turn) -> Drilled:
    me, at_ms = wallet.charter.participant(visit.node.me), turn.now.wall_ms
    assert me is not None  # it has the wallet
    drill, task, others = alone(wallet, me, nonce)
    pubnonces, psigs = visit.premises.vault.sign_last(wallet, "", me, others, (task,), turn.random())
    session_id = wallet.session_id(round_id(drill, 0), (*others, Signer(me, pubnonces)), (task,))
    policy_ms = visit.premises.judge.budget_time(turn.now)
    turn.store(DrillSigned(at_ms, drill, 0, session_id, pubnonces, psigs, policy_ms), wallet.wallet_id)
    turn.store(DrillPassed(at_ms, drill, (me,)), wallet.wallet_id)
    return Drilled(wallet.wallet_id, pubnonces[0], psigs[0])


def _new_pool(visit: OfflineRun, wallet: Wallet, size: int, turn: Turn) -> None:
    turn.send(Kind.POOL, visit.maker, visit.pools.make(wallet, size, turn), wallet_id=wallet.wallet_id)
