"""A node's part in key generation: the owner's consent, the ChillDKG steps, backup confirmation and completion.

Once the node has stored its second ChillDKG message, the key may exist without the node knowing. From then on
it resends the stored bytes, never reruns a step, and finishes only from the certificate or the recovery data.
It also resends any fault that it found, because a failed step cannot be rerun and the coordinator may ask
twice.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from cluster.protocol.machine.parts import RESTART_NEEDED
from cluster.protocol.machine.step import ApprovalPrompt
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, WrongParty, open_inner
from cluster.protocol.messages.hello import MAX_GREETED
from cluster.protocol.messages.kinds import (
    NO_ID,
    KeygenCertificate,
    KeygenConsent,
    KeygenFault,
    KeygenFinal,
    KeygenMessage,
    KeygenPropose,
    KeygenRequest,
    KeygenStart,
    Kind,
    RecoveryAck,
    SignedMessage,
)
from cluster.protocol.records.journal import (
    MAX_DATE_AHEAD_MS,
    ChannelTerms,
    CharterAnswered,
    CharterRecord,
    CopyConfirmed,
    KeygenFailed,
    KeygenSecond,
    WalletComplete,
    WalletCreationTime,
    WalletRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.offline import KeygenDealt
from cluster.protocol.requests.approvals import consent_fault
from cluster.protocol.requests.bad_request import NOT_A_MEMBER, SUSPENDED
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.channel_wallet import Fitness, channel_spec, is_channel_wallet
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.leaf_locks import ChainPosition, lock_fault
from cluster.protocol.wallets.scheme import KeygenError
from cluster.protocol.wallets.wallet import Wallet, known_keys
from cluster.signer.judge.chain_report import ChainReport
from cluster.signer.judge.judgement import Judge
from cluster.signer.node.vault import Vault
from cluster.signer.node.wallets.wallet_prompts import prompt_for
from cluster.signer.node.wallets.wallet_proposals import SIGNED, Stage, WalletProposal, WalletProposals
from taproot import Network, check_own_descriptor

if TYPE_CHECKING:
    from cluster.signer.node.wallets.channel_rules import ChannelKeygen

_NO_RULES = ("Do not approve yet: this node cannot load the code for channel wallets. Restart it first.",)


class KeygenHandler:
    """Handles a node's key generation, and owns its wallets."""

    def __init__(
        self,
        roster: Roster,
        me: bytes,
        boot_id: bytes,
        vault: Vault,
        judge: Judge,
        fitness: Callable[[], Fitness],
        tip_height: Callable[[], int | None],
    ) -> None:
        self._roster = roster
        self._suspensions, self._profiles = judge.suspensions, judge.profiles
        self._me = me
        self._boot_id = boot_id
        self._vault = vault
        self._plans = WalletProposals(roster, me, vault)
        self.plans = self._plans.all
        self.wallets = self._plans.wallets
        self.fitness = fitness
        """Returns what this node has of the things that a member of a channel wallet needs."""
        self.load_channel_rules: Callable[[], ChannelKeygen | None] = lambda: None
        """Returns the same rules at each call once they have been loaded, and None if they cannot be."""
        self._tip_height = tip_height
        """Returns the height from this node's chain backend, if it has one that it trusts."""

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the proposed wallets and their key generation progress from a new or replayed log record."""
        self._plans.apply(entry, wallet_id)

    def correct_dates(self, news: ChainReport, turn: Turn) -> None:
        """Date each wallet by its oldest coin or the newest block, if the clock was ahead at its creation."""
        for wallet_id in news.wallets.keys() & self.wallets.keys():
            times = (coin.at_ms for coin in news.wallets[wallet_id].coins.values() if coin.at_ms)
            first_ms = min(times, default=news.tip_ms)
            if self.plan_of(wallet_id).made_ms - first_ms > MAX_DATE_AHEAD_MS:
                turn.store(WalletCreationTime(turn.now.wall_ms, first_ms), wallet_id)

    # Messages from the coordinator.

    def receive(self, msg: Message, turn: Turn) -> None:
        """Handle a key generation message from a coordinator. Raises BadMessage if it is invalid."""
        match msg.body:
            case KeygenPropose(request=request):
                self._propose(msg, request, turn)
            case KeygenStart(consents=consents):
                self._start(msg, consents, turn)
            case KeygenMessage(message=message) if msg.header.kind is Kind.KEYGEN_COORDINATOR1:
                self._send_second_message(msg, message, turn)
            case KeygenMessage(message=message) if msg.header.kind is Kind.KEYGEN_INVESTIGATION:
                self._investigate(msg, message, turn)
            case KeygenCertificate():
                self._certificate(msg, msg.body, turn)
            case KeygenFault():
                self._abort(msg)
            case KeygenFinal():
                self._final(msg, msg.body, turn)
            case _:
                raise BadMessage("letter-kind", f"a node does not accept {msg.header.kind.name} messages")

    def _propose(self, message: Message, request: SignedMessage, turn: Turn) -> None:
        inner = open_inner(request, Kind.KEYGEN_REQUEST)
        client = inner.header.sender
        is_gone = self._roster.standing(client).is_gone
        if self._roster.client(client) is None and not is_gone:
            raise WrongParty("keygen-stranger", "the proposal is not from an enrolled client", client)
        if inner.header.cluster_id != self._roster.cluster_id:
            raise BadMessage("letter-cluster", "the proposal belongs to another cluster")
        assert isinstance(inner.body, KeygenRequest)
        charter_bytes = inner.body.charter
        charter_digest = digest(charter_bytes)
        plan = self.plans.get(charter_digest)
        if plan is None:
            if inner.header.expires_at_ms < turn.now.wall_ms:
                self._reply_fault(message, "keygen-expired", (), turn)  # lateness is not misbehaviour
                return
            if client in self._suspensions.keys or is_gone:
                # A thief's proposals would leave no room for the wallet to which the coins must move.
                self._reply_fault(message, NOT_A_MEMBER if is_gone else SUSPENDED, (), turn)
                return
            try:
                charter = self._plans.consider(charter_bytes, turn.now.wall_ms)
                self._check_locks(charter, turn.now.wall_ms)
                self._check_channels(charter)
            except BadMessage as bad:
                # The client would otherwise keep waiting for this owner.
                self._reply_fault(message, bad.code, (), turn)
                raise
            turn.store(CharterRecord(turn.now.wall_ms, request, charter_bytes), charter.wallet_id)
            plan = self.plans[charter_digest]
            turn.ask(self.question(plan, turn.now.wall_ms))
        self._repeat(plan, message.header.sender, turn)

    def _check_locks(self, charter: Charter, wall_ms: int) -> None:
        """Refuse a passed or endless timelock. Only a proposal's arrival does this, so that no key is ever stranded."""
        for leaf in charter.leaves:
            if fault := lock_fault(leaf, self._position(wall_ms)):
                raise BadMessage("keygen-lock", fault)

    def _position(self, wall_ms: int) -> ChainPosition:
        return ChainPosition.estimated(Network(self._roster.network), wall_ms // 1000, self._tip_height())

    def _check_channels(self, charter: Charter, terms: ChannelTerms | None = None) -> None:
        if (spec := channel_spec(charter)) is not None:
            rules = self._channel_rules()
            rules.check_proposal(charter, spec, self._roster, self.fitness())
            rules.check_policy(charter, self._roster, self._me, self._profiles, terms)

    def _channel_rules(self) -> ChannelKeygen:
        if (rules := self.load_channel_rules()) is None:
            raise BadMessage(RESTART_NEEDED, "this node cannot load the code for channel wallets; restart it")
        return rules

    def _repeat(self, plan: WalletProposal, coordinator: bytes, turn: Turn) -> None:
        """Send this node's latest answer to a wallet proposal, such as its consent, to a coordinator."""
        if plan.stage in {Stage.AGREED, Stage.RUNNING}:
            self._send(
                Kind.KEYGEN_CONSENT,
                KeygenConsent(plan.digest),
                plan,
                coordinator,
                turn,
                session=False,
                life_ms=plan_life(plan, turn),
            )
        elif plan.stage is Stage.UNDECIDED:
            self._send(Kind.KEYGEN_MESSAGE2, KeygenMessage(plan.message2), plan, coordinator, turn)
        elif plan.stage in {Stage.COPIED, Stage.COMPLETE} and plan.ack:  # a node that joined later has none
            self._send(Kind.RECOVERY_ACK, RecoveryAck(plan.ack), plan, coordinator, turn)
        elif plan.stage in {Stage.DECLINED, Stage.FAILED}:
            fault = plan.fault or KeygenFault(plan.code or "keygen-declined", ())
            self._send(Kind.KEYGEN_FAULT, fault, plan, coordinator, turn)

    def _start(self, message: Message, consents: tuple[SignedMessage, ...], turn: Turn) -> None:
        plan = self._plans.of(message)
        session_id = message.header.session_id
        if plan.stage not in {Stage.AGREED, Stage.RUNNING}:
            self._repeat(plan, message.header.sender, turn)
            return
        fault = consent_fault(consents, plan.charter, plan.digest, turn.now.wall_ms)
        if fault is not None:
            raise BadMessage("keygen-consent", fault)
        mine = open_inner(consents[self._index(plan)], Kind.KEYGEN_CONSENT)
        if mine.header.boot_id != self._boot_id and not plan.dealt:
            self._repeat(plan, message.header.sender, turn)
            return
        if session_id == NO_ID:
            raise BadMessage("keygen-session", "the session id is missing")
        if plan.session_id != session_id:
            try:
                plan.message1 = self._first_message(plan, session_id, turn)
            except KeygenError as trouble:
                self._fail(message, plan, trouble, turn)
                return
            plan.stage, plan.session_id, plan.fault = Stage.RUNNING, session_id, None
            plan.is_given_up = False
        self._send(Kind.KEYGEN_MESSAGE1, KeygenMessage(plan.message1), plan, message.header.sender, turn)

    def _first_message(self, plan: WalletProposal, session_id: bytes, turn: Turn) -> bytes:
        entropy = self._vault.unseal(plan.charter.wallet_id, plan.dealt) if plan.dealt else turn.random()
        return self._vault.keygen_start(plan.charter, session_id, entropy, known_keys(self.wallets))

    def deal_ahead(self, plan: WalletProposal, coordinator: bytes, turn: Turn) -> None:
        """On an air-gapped signer, send the first key generation (ChillDKG) message early, to save a round
        trip.

        Its randomness is stored encrypted, so that the message can be rebuilt for the second step. Rebuilding
        is safe: a coordinator could already replay the first message, and the second is still produced only
        once.
        """
        if not plan.dealt:
            sealed = self._vault.seal(plan.charter.wallet_id, turn.random(), turn.random())
            turn.store(KeygenDealt(turn.now.wall_ms, plan.digest, sealed), plan.charter.wallet_id)
        message = KeygenMessage(self._first_message(plan, NO_ID, turn))
        self._send(Kind.KEYGEN_MESSAGE1, message, plan, coordinator, turn, session=False)

    def _send_second_message(self, msg: Message, message: bytes, turn: Turn) -> None:
        plan = self._plans.of(msg)
        coordinator = msg.header.sender
        if plan.stage is Stage.UNDECIDED and plan.session_id == msg.header.session_id:
            self._repeat(plan, coordinator, turn)
            return
        if plan.fault is not None and plan.session_id == msg.header.session_id:
            turn.reply(msg, Kind.KEYGEN_FAULT, plan.fault)
            return
        if plan.stage is not Stage.RUNNING or plan.session_id != msg.header.session_id:
            self._reply_fault(msg, "keygen-lost", (), turn)
            return
        if any(p.charter.index == plan.charter.index and p.stage in SIGNED for p in self.plans.values()):
            # Recovery data names host keys, not wallets. If one host key signed two transcripts, either would
            # be valid for both wallets, and one key would be governed by two policies.
            self._fail(msg, plan, KeygenError("keygen-index"), turn)
            return
        try:
            message2 = self._vault.keygen_second(plan.charter, plan.session_id, message, turn.random())
        except KeygenError as trouble:
            if trouble.investigate:
                plan.fault = KeygenFault(trouble.code, trouble.culprits)
                turn.reply(msg, Kind.KEYGEN_FAULT, plan.fault)
            else:
                self._fail(msg, plan, trouble, turn)
            return
        index = self._index(plan)
        turn.store(
            KeygenSecond(turn.now.wall_ms, plan.digest, plan.session_id, index, message2),
            plan.charter.wallet_id,
        )
        self._send(Kind.KEYGEN_MESSAGE2, KeygenMessage(message2), plan, coordinator, turn)

    def _investigate(self, msg: Message, message: bytes, turn: Turn) -> None:
        plan = self._plans.of(msg)
        if plan.stage is Stage.FAILED and plan.fault and plan.session_id == msg.header.session_id:
            turn.reply(msg, Kind.KEYGEN_FAULT, plan.fault)
            return
        if plan.stage is not Stage.RUNNING or plan.session_id != msg.header.session_id:
            self._reply_fault(msg, "keygen-lost", (), turn)
            return
        try:
            trouble = self._vault.keygen_investigate(plan.charter, plan.session_id, message)
        except KeygenError as lost:
            trouble = lost
        self._fail(msg, plan, trouble, turn)

    def _certificate(self, message: Message, body: KeygenCertificate, turn: Turn) -> None:
        plan = self._plans.of(message)
        if plan.stage is not Stage.UNDECIDED:
            self._repeat(plan, message.header.sender, turn)
            return
        rules = self._channel_rules() if is_channel_wallet(plan.charter) else None
        try:
            wallet, recovery_data = self._finish(plan, message.header.session_id, body)
        except KeygenError as trouble:
            self._reply_fault(message, trouble.code, trouble.culprits, turn)
            return
        sealed = self._vault.seal(plan.charter.wallet_id, recovery_data, turn.random())
        self._plans.just_made = wallet
        turn.store(WalletRecord(turn.now.wall_ms, plan.exact, sealed), plan.charter.wallet_id)
        if rules is not None:
            rules.store_first_policy(plan, self._roster, self._profiles, turn)
        turn.ask(self.question(plan, turn.now.wall_ms))

    def _finish(
        self, plan: WalletProposal, session_id: bytes, body: KeygenCertificate
    ) -> tuple[Wallet, bytes]:
        """Complete key generation, and return the new wallet and its recovery data.

        If a restart lost the session's secrets, use the recovery data that the coordinator sent.
        """
        if session_id == plan.session_id and self._vault.keygen_runs(plan.charter, session_id):
            recovery_data = self._vault.keygen_finish(plan.charter, session_id, body.message)
        else:
            recovery_data = body.recovery_data
        wallet = self._vault.recover(plan.charter, recovery_data, known_keys(self.wallets))
        try:
            check_own_descriptor(wallet.public)
        except ValueError:
            raise KeygenError("keygen-addresses") from None
        return wallet, recovery_data

    def _abort(self, message: Message) -> None:
        """Cancel key generation at the coordinator's request, unless this node has sent its second ChillDKG message."""
        if message.header.request_id not in self.plans:
            return  # the session began and ended while this node was unreachable
        plan = self._plans.of(message)
        plan.is_given_up |= plan.session_id in {NO_ID, message.header.session_id}
        if plan.stage is Stage.RUNNING and plan.session_id == message.header.session_id:
            self._vault.keygen_drop(plan.charter)
            plan.stage, plan.session_id, plan.message1 = Stage.AGREED, NO_ID, b""

    def _final(self, message: Message, body: KeygenFinal, turn: Turn) -> None:
        plan = self._plans.of(message)
        if plan.stage is Stage.COMPLETE:
            return  # a reply would start an endless exchange
        if plan.stage is not Stage.COPIED:
            self._repeat(plan, message.header.sender, turn)
            return
        wallet = self.wallets[plan.charter.wallet_id]
        if body.recovery_data != wallet.recovery_data or not wallet.acknowledged(body.acks):
            raise BadMessage("keygen-acks", "an acknowledgement is missing or for other recovery data")
        turn.store(WalletComplete(turn.now.wall_ms, body.acks), plan.charter.wallet_id)

    # Owner commands.

    def answer(
        self,
        subject: bytes,
        yes: bool,
        turn: Turn,
        *,
        accepts_unreviewed: bool = False,
        terms: ChannelTerms | None = None,
    ) -> str:
        """Store the owner's reply to a wallet proposal and return its new stage.

        Raises ValueError if it is too late, and Refused if this node cannot be a member of the channel wallet yet.
        """
        plan = self.plans[subject]
        if plan.stage is not Stage.PROPOSED:
            raise ValueError(
                f"the proposed wallet is {plan.stage}, so it can no longer be approved or rejected"
            )
        if plan.expires_at_ms < turn.now.wall_ms:
            raise ValueError("the proposal has expired")
        if yes and is_channel_wallet(plan.charter):
            try:
                self._check_channels(plan.charter, terms)
            except BadMessage as bad:
                raise ValueError(str(bad)) from None
            self._channel_rules().check_approval(
                plan.charter, self.fitness(), self._profiles, is_accepted=accepts_unreviewed
            )
        turn.store(CharterAnswered(turn.now.wall_ms, subject, yes, terms), plan.charter.wallet_id)
        for coordinator in turn.coordinators:
            self._repeat(plan, coordinator, turn)
        return plan.stage

    def confirm_copy(self, wallet_id: bytes, acknowledgement: bytes, turn: Turn) -> str:
        """Record that the owner has verified a wallet backup, and return the wallet's new set-up stage.

        Raises ValueError unless the backup's charter, recovery data and addresses match the wallet.
        """
        wallet = self.wallets.get(wallet_id)
        if wallet is None or wallet.acknowledgement != acknowledgement:
            raise ValueError("the backup does not match this wallet")
        plan = self._plans.of_wallet(wallet_id)
        if plan.stage is Stage.MADE:
            ack = self._vault.acknowledge(wallet, turn.random())
            turn.store(CopyConfirmed(turn.now.wall_ms, ack), wallet_id)
        for coordinator in turn.coordinators:
            self._repeat(plan, coordinator, turn)
        return plan.stage

    def question(self, plan: WalletProposal, wall_ms: int) -> ApprovalPrompt:
        """Return the owner's prompt for a wallet proposal: approve it or, once the key exists, back it up."""
        policy: tuple[str, ...] = ()
        if is_channel_wallet(plan.charter):
            rules = self.load_channel_rules()
            policy = _NO_RULES if rules is None else rules.policy_lines(plan, self._roster, self._profiles)
        return prompt_for(
            plan, self._roster, self.wallets, self._suspensions.keys, self._position(wall_ms), policy
        )

    @property
    def begun(self) -> tuple[WalletProposal, ...]:
        """The wallet proposals for which key generation may have produced a key, to report to coordinators.

        The list is capped at `MAX_GREETED`. Unfinished wallets have priority, then newer ones.
        """
        stages = {Stage.UNDECIDED, Stage.MADE, Stage.COPIED, Stage.COMPLETE}
        plans = [plan for plan in self.plans.values() if plan.stage in stages]
        if len(plans) > MAX_GREETED:
            plans.sort(key=lambda plan: plan.stage is not Stage.COMPLETE)
        return tuple(plans[-MAX_GREETED:])

    def plan_of(self, wallet_id: bytes) -> WalletProposal:
        """Return the proposal from which an existing wallet was created."""
        return self._plans.of_wallet(wallet_id)

    def roles_of(self, wallet_id: bytes) -> tuple[str, ...]:
        """Return the roles of a wallet's nodes, or nothing if the wallet is unknown."""
        wallet = self.wallets.get(wallet_id)
        members = () if wallet is None else wallet.charter.members
        nodes = [self._roster.node_ever(member.identity) for member in members]
        return tuple(node.role for node in nodes if node is not None)

    def questions(self, wall_ms: int) -> tuple[ApprovalPrompt, ...]:
        """Return a prompt for each wallet proposal that awaits the owner's approval or backup."""
        return tuple(
            self.question(plan, wall_ms)
            for plan in self.plans.values()
            if plan.stage is Stage.MADE or (plan.stage is Stage.PROPOSED and plan.expires_at_ms >= wall_ms)
        )

    # Helpers.

    def _index(self, plan: WalletProposal) -> int:
        index = plan.charter.participant(self._me)
        assert index is not None  # checked by Plans.consider
        return index

    def _fail(self, message: Message, plan: WalletProposal, trouble: KeygenError, turn: Turn) -> None:
        """Abandon key generation and report the error to the coordinator. The error is kept so it can be resent."""
        self._vault.keygen_drop(plan.charter)
        failed = KeygenFailed(turn.now.wall_ms, plan.digest, plan.session_id, trouble.code)
        turn.store(failed, plan.charter.wallet_id)
        plan.fault = KeygenFault(trouble.code, trouble.culprits)
        turn.reply(message, Kind.KEYGEN_FAULT, plan.fault)

    def _reply_fault(self, message: Message, code: str, culprits: tuple[int, ...], turn: Turn) -> None:
        turn.reply(message, Kind.KEYGEN_FAULT, KeygenFault(code, culprits))

    def _send(
        self,
        kind: Kind,
        body: KeygenConsent | KeygenMessage | RecoveryAck | KeygenFault,
        plan: WalletProposal,
        coordinator: bytes,
        turn: Turn,
        *,
        session: bool = True,
        life_ms: int = 60_000,
    ) -> None:
        turn.send(
            kind,
            coordinator,
            body,
            wallet_id=plan.charter.wallet_id,
            request_id=plan.digest,
            session_id=plan.session_id if session else NO_ID,
            life_ms=life_ms,
        )


def plan_life(plan: WalletProposal, turn: Turn) -> int:
    """Return the milliseconds until a wallet proposal expires. A node's consent to it is valid for that long."""
    return max(0, plan.expires_at_ms - turn.now.wall_ms)
