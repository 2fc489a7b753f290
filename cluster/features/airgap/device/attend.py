"""The top-level steps by which an air-gapped signer processes a bundle (file of messages from a coordinator)."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from cluster.errors import StateError
from cluster.features.airgap.device import changes
from cluster.features.airgap.device.held_nonces import HeldNonces
from cluster.features.airgap.device.members import advance_members
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import OfflineRun, rejecting_bad_messages
from cluster.features.airgap.device.shares import report_shares
from cluster.features.airgap.device.signing import check_shares, sign
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import NO_ID, KeygenFault, Kind, RecoveryAck, SignedMessage
from cluster.protocol.messages.spending.offline import Drilled
from cluster.protocol.messages.states import Stage
from cluster.protocol.records.journal import WalletComplete
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.drills import DrillPassed, DrillSigned
from cluster.protocol.requests.drills import alone, round_id
from cluster.protocol.requests.passed_freezes import verified_freezes
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.owner_commands import Answer, BackupShown, PolicyProposed, QuarantineEnded
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from policy.profile.payee_lists import NO_PAYEES, PayeeLists
from policy.profile.wording import remaining

_SKIPPABLE_KINDS = frozenset({Kind.PERSON_RELAY, Kind.KEYGEN_FINAL})
"""Message kinds that even an honest coordinator may relay in invalid form. An invalid one does not abort the run."""

BEHIND = (
    "this device lacks some cancellations or rejections, so no wait ends here yet; "
    "import its answer, and bring it another bundle"
)


@dataclass(frozen=True, slots=True)
class RunOptions:
    """The owner's options for processing a bundle: a new policy, and accepting an old bundle. `payees` has the
    payee files of other nodes' policy changes.
    """

    policy: PolicyProposed | None = None
    older: bool = False
    payees: PayeeLists = NO_PAYEES
    is_joining: bool = False
    """True to complete a new wallet as soon as this device has every acknowledgement."""
    folder: str = "FOLDER"
    """The folder on the owner's drive, quoted for the commands that the screen advises."""
    held: HeldNonces | None = None
    """The nonces of a command that can wait for a second bundle."""


def process_bundle(run: OfflineRun, owner: Owner, options: RunOptions) -> SignedMessage | None:
    """Act on a bundle (file from a coordinator) on an air-gapped signer. Return the signed reply, or None if empty.

    The node must have been loaded after `follow_links`.
    """
    if not options.older:
        run.check_age()
    with rejecting_bad_messages():
        if not run.begin():
            _resolve_rollback(run, owner)
        sender_role = run.node.roster.role_of(run.maker)
        run.obey_links()
        if run.node.roster.role_of(run.maker) != sender_role:
            raise StateError("the members have just changed; run this command again", code="roster-changed")
        check_shares(run)
        run.do(run.take_statements)
        if run.is_behind:
            owner.tell(BEHIND)
        warn_of_freezes(run, owner)
        _receive(run, owner)
        _advance_keygen(run, owner, is_joining=options.is_joining)
        changes.advance_changes(run, owner, options.folder)
        if run.brought.header.request_id == NO_ID:
            _advance_policies(run, owner, options.payees)
        else:
            sign(run, owner, options.held)
        if options.policy is not None:
            changes.propose(run, options.policy, owner)
        if run.brought.bundle.drill is not None:
            for wallet in _signing_wallets(run):
                run.drilled.append(run.do(partial(_drill, run, wallet, run.brought.bundle.drill)))
                owner.tell(f"wallet {wallet.charter.name}: signed the drill, which moves no money")
        if run.brought.header.request_id == NO_ID:
            advance_members(run, owner)  # after all else in the bundle, since a link may remove its sender
        report_shares(run, owner)
        return run.answer()


def _signing_wallets(run: OfflineRun) -> list[Wallet]:
    roster, wallets = run.node.roster, run.node.keygen.wallets.values()
    return [w for w in wallets if w.may_sign and roster.standing(run.node.me, w.wallet_id).may_act]


def _resolve_rollback(run: OfflineRun, owner: Owner) -> None:
    heads = run.node.heads
    reason = "this device's records were rolled back: its guard file or another node shows newer records"
    if heads.quarantine is None:
        reason = f"this device's guard file (rollback detection) cannot be verified ({heads.anchor_fault})"
    if not owner.accepts_loss(reason):
        raise StateError(
            f"{reason}; nothing will be signed until you fix this or accept the loss", code="rollback"
        )
    run.apply_owner_command(QuarantineEnded())


def _receive(run: OfflineRun, owner: Owner) -> None:
    for message in run.brought.letters:
        try:
            run.receive(message)
        except BadMessage as bad:
            if message.header.kind not in _SKIPPABLE_KINDS and not bad.code.startswith("keygen-"):
                raise
            owner.tell(f"skipped an invalid message in the bundle ({bad})")
    for fault in (sent.body for sent in run.said if isinstance(sent.body, KeygenFault)):
        owner.tell(f"key generation failed ({fault.code}); import the answer to inform the other nodes")


def _advance_keygen(run: OfflineRun, owner: Owner, *, is_joining: bool) -> None:
    """Take the next key generation step for each new wallet named in the file imported from the coordinator."""
    keygen = run.node.keygen
    named = {message.header.request_id for message in run.brought.letters}
    for proposal in [known for known in keygen.plans.values() if known.digest in named]:
        if proposal.stage is Stage.PROPOSED and proposal.expires_at_ms >= run.now.wall_ms:
            run.apply_owner_command(
                Answer(
                    proposal.digest, owner.wants_wallet(proposal, keygen.question(proposal, run.now.wall_ms))
                )
            )
        if proposal.stage is Stage.AGREED:
            run.do(partial(keygen.deal_ahead, proposal, run.maker))
        if proposal.stage is Stage.MADE:
            run.apply_owner_command(BackupShown(proposal.charter.wallet_id, owner.keeps_copy(proposal)))
        if not is_joining:  # a set-up numbers its own steps
            _report_stage(proposal, owner)
        elif proposal.stage in {Stage.COPIED, Stage.COMPLETE}:
            run.do(partial(_complete_as_last, run, proposal))


def _complete_as_last(run: OfflineRun, proposal: WalletProposal, turn: Turn) -> None:
    """Complete a wallet if the bundle proves that every other member has confirmed its backup, as this one has."""
    wallet = run.node.keygen.wallets[proposal.charter.wallet_id]
    me = proposal.charter.participant(run.node.me)
    for others in run.brought.bundle.others_acks:
        acks = (*others[:me], proposal.ack, *others[me:])
        if me is not None and proposal.ack and wallet.acknowledged(acks):
            if proposal.stage is Stage.COPIED:
                turn.store(WalletComplete(turn.now.wall_ms, acks), wallet.wallet_id)
            topic, body = Topic(wallet.wallet_id, proposal.digest), RecoveryAck(proposal.ack)
            turn.send_about(topic, Kind.RECOVERY_ACK, run.maker, body)
            run.has_all_acks = True
            return


def _report_stage(plan: WalletProposal, owner: Owner) -> None:
    steps = (Stage.AGREED, Stage.UNDECIDED, Stage.COPIED)
    if plan.stage in steps:
        owner.tell(
            f"wallet {plan.charter.name}: key generation step {steps.index(plan.stage) + 1} of 3 is done on this device"
        )


def _advance_policies(run: OfflineRun, owner: Owner, payees: PayeeLists) -> None:
    peers = run.node.policies.heard
    for question in run.node.policies.questions(run.now):
        heard = peers.heard.get(question.subject)
        approved = owner.consents(question if heard is None else peers.whole_question(heard, payees))
        if approved is not None:
            run.apply_owner_command(Answer(question.subject, approved, payees=payees, has_read_all=True))
            changes.tell_if_ended(run, question.subject, owner)


def _drill(run: OfflineRun, wallet: Wallet, nonce: bytes, turn: Turn) -> Drilled:
    me, at_ms = wallet.charter.participant(run.node.me), turn.now.wall_ms
    assert me is not None  # a node is a member of every wallet that it holds
    drill, task, others = alone(wallet, me, nonce)
    pubnonces, psigs = run.premises.vault.sign_last(wallet, "", me, others, (task,), turn.random())
    session_id = wallet.session_id(round_id(drill, 0), (*others, Signer(me, pubnonces)), (task,))
    policy_ms = run.premises.judge.budget_time(turn.now)
    turn.store(DrillSigned(at_ms, drill, 0, session_id, pubnonces, psigs, policy_ms), wallet.wallet_id)
    turn.store(DrillPassed(at_ms, drill, (me,)), wallet.wallet_id)
    return Drilled(wallet.wallet_id, pubnonces[0], psigs[0])


# Warns an air-gapped signer's owner of running freezes. It does not obey them, since it could never end one.


def warn_of_freezes(run: OfflineRun, owner: Owner) -> None:
    """Name each wallet that a freeze in the bundle covers at the bundle's date, and who froze it."""
    node, longest_ms = run.node, dict[tuple[bytes, bytes], int]()
    for freeze in verified_freezes(run.brought.bundle.freezes, node.roster):
        issuer = freeze.header.sender
        for wallet_id in node.keygen.wallets:
            is_covered = freeze.header.wallet_id in {wallet_id, NO_WALLET}
            if is_covered and node.roster.standing(issuer, wallet_id).may_act:
                left_ms = freeze.left_ms(run.now.wall_ms, node.freezes.received.most_ms(wallet_id))
                longest_ms[wallet_id, issuer] = max(left_ms, longest_ms.get((wallet_id, issuer), 0))
    for (wallet_id, issuer), left_ms in longest_ms.items():
        if left_ms:
            name = node.roster.name_of(issuer)
            owner.tell(
                f"WARNING: {name} froze wallet {node.keygen.wallets[wallet_id].charter.name} for {remaining(left_ms)} "
                f"more; this device does not enforce that, so ask {name} why before you approve anything but a rescue "
                "or a spend to the wallet itself"
            )
