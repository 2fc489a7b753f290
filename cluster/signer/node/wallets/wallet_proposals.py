"""The wallet proposals that a node has received (`WalletProposal`), and the wallets created from them.

A proposal passes through `proposed`, `agreed`, `running`, `undecided`, `made`, `copied` and `complete`, or ends
as `declined` or `failed`. Every stage survives a restart except `running`, whose secrets are only in memory. A
restart before the second ChillDKG message returns to `agreed` and needs a new session.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.protocol.messages.codec import BadMessage, Message, decode, encode, stored_message
from cluster.protocol.messages.kinds import NO_ID, KeygenFault, KeygenRequest, SignedMessage
from cluster.protocol.messages.states import Stage as Stage  # noqa: PLC0414 - it comes with a Plan
from cluster.protocol.records.journal import (
    ChannelTerms,
    CharterAnswered,
    CharterRecord,
    CopyConfirmed,
    FinalRecord,
    KeygenFailed,
    KeygenSecond,
    SignedRecord,
    UsedRecord,
    WalletComplete,
    WalletCreationTime,
    WalletRecord,
)
from cluster.protocol.records.log import Body
from cluster.protocol.records.offline import KeygenDealt
from cluster.protocol.roster.roster import Roster, RosterError, digest
from cluster.protocol.wallets.charter import Charter, check_charter
from cluster.protocol.wallets.origin import holders_in
from cluster.protocol.wallets.scheme_table import check_new
from cluster.protocol.wallets.wallet import Wallet, check_named_wallets, finished, known_keys, read_wallet
from cluster.signer.node.vault import Vault

MAX_PROPOSED = 16
"""The most proposals that may wait for the owner at once."""

MAX_PLANS = 1024
"""The most proposals kept in total. A client that reaches this limit should be removed from the roster."""


SIGNED = frozenset({Stage.UNDECIDED, Stage.MADE, Stage.COPIED, Stage.COMPLETE})
"""The stages in which this node has signed the ChillDKG transcript, so the proposal's host key counts as used."""


@dataclass(slots=True)
class WalletProposal:
    """A client's proposal to create a wallet, and how far key generation has got at this node.

    `exact` is the charter's encoded bytes. `fault` is any error that this node found during key generation, and
    is lost on restart. `made_ms` is when the key was generated, or 0 if that is unknown.
    """

    charter: Charter
    exact: bytes
    stage: Stage
    expires_at_ms: int
    session_id: bytes = NO_ID
    message1: bytes = b""
    message2: bytes = b""
    code: str = ""
    sealed: bytes = b""
    ack: bytes = b""
    acks: tuple[bytes, ...] = ()
    request: tuple[SignedMessage, ...] = ()
    fault: KeygenFault | None = None
    made_ms: int = 0
    dealt: bytes = b""
    """An air-gapped signer's encrypted randomness, from which it can rebuild its first ChillDKG message."""
    terms: ChannelTerms | None = None
    declared_used: tuple[int, int] = (0, 0)
    """The indexes below which the owner has declared addresses as used. No requester can move these."""
    is_given_up: bool = False
    """A coordinator says that the proposal has failed. That is unverified, so it is only shown."""
    succeeds: bytes | None = None
    """The id of the wallet whose coins are to move into this one, if this node held it when the proposal came.

    No owner could judge any other id, and set-up approves by the charter alone.
    """
    earlier: tuple[Wallet, ...] = ()
    """This node's wallets when the proposal came. A later one cannot change what the owner's prompt says of them."""

    @property
    def digest(self) -> bytes:
        """The charter's digest, which identifies the wallet proposal in messages and owner commands."""
        return digest(self.exact)


class WalletProposals:
    """A node's wallet proposals and the wallets created from them. Only this class modifies the wallets."""

    def __init__(self, roster: Roster, me: bytes, vault: Vault) -> None:
        self._roster = roster
        self._me = me
        self._vault = vault
        self.all: dict[bytes, WalletProposal] = {}
        self._wallets: dict[bytes, Wallet] = {}
        self.wallets: Mapping[bytes, Wallet] = self._wallets
        self.just_made: Wallet | None = None

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the proposed wallets and their key generation progress from a new or replayed log record."""
        match entry:
            case CharterRecord(charter=exact, request=request):
                message = stored_message(request)
                assert isinstance(message.body, KeygenRequest)
                self.all[digest(exact)] = WalletProposal(
                    decode(exact, Charter),
                    exact,
                    Stage.PROPOSED,
                    message.header.expires_at_ms,
                    request=(request,),
                    succeeds=message.body.succeeds if message.body.succeeds in self._wallets else None,
                    earlier=tuple(self._wallets.values()),
                )
            case CharterAnswered(charter_digest=subject, yes=yes):
                self.all[subject].stage = Stage.AGREED if yes else Stage.DECLINED
                self.all[subject].terms = entry.terms
            case KeygenSecond(charter_digest=subject, session_id=session_id, message=message):
                plan = self.all[subject]
                plan.stage, plan.session_id, plan.message2 = Stage.UNDECIDED, session_id, message
            case KeygenDealt(charter_digest=subject, sealed=sealed):
                self.all[subject].dealt = sealed
            case KeygenFailed(charter_digest=subject, code=code):
                self.all[subject].stage, self.all[subject].code = Stage.FAILED, code
            case WalletRecord(charter=exact, recovery_data=sealed):
                plan = self._take_wallet(exact, sealed, wallet_id)
                # An air-gapped signer's only clock is the coordinator's, and a late date would hide coins.
                plan.made_ms = entry.at_ms if plan.request and not plan.dealt else 0
            case WalletCreationTime(made_ms=made_ms):
                self.of_wallet(wallet_id).made_ms = made_ms
            case CopyConfirmed(ack=ack):
                plan = self.of_wallet(wallet_id)
                plan.stage, plan.ack = Stage.COPIED, ack
                me = plan.charter.participant(self._me)
                assert me is not None  # checked by `consider`
                self._wallets[wallet_id] = self.wallets[wallet_id].with_acks(me)
            case WalletComplete(acks=acks):
                plan = self.of_wallet(wallet_id)
                plan.stage, plan.acks = Stage.COMPLETE, acks
                self._wallets[wallet_id] = self.wallets[wallet_id].with_acks()
            case SignedRecord() | FinalRecord() | UsedRecord():
                used = self.wallets[wallet_id].with_used(entry.next_receive, entry.next_change)
                self._wallets[wallet_id] = used
                if isinstance(entry, UsedRecord):
                    plan = self.of_wallet(wallet_id)
                    plan.declared_used = entry.declared(plan.declared_used)
            case _:
                pass

    def _take_wallet(self, charter_bytes: bytes, sealed: bytes, wallet_id: bytes) -> WalletProposal:
        charter = decode(charter_bytes, Charter)
        wallet, self.just_made = self.just_made, None
        if wallet is None or wallet.wallet_id != wallet_id:
            recovery_data = self._vault.unseal(wallet_id, sealed)
            known, holders = known_keys(self.wallets), None
            if any(later.wallet_id == wallet_id for later in self._roster.shares):
                holders = holders_in(self._roster, read_wallet(charter, recovery_data, known))
            wallet = self._vault.recover(charter, recovery_data, known, holders)
        self._wallets[wallet_id] = wallet
        plan = self.all.setdefault(
            digest(charter_bytes), WalletProposal(charter, charter_bytes, Stage.MADE, 0)
        )
        # A node that joined later has nothing to acknowledge.
        is_maker = charter.participant(self._me) is not None
        plan.stage, plan.sealed = Stage.MADE if is_maker else Stage.COPIED, sealed
        return plan

    def of_wallet(self, wallet_id: bytes) -> WalletProposal:
        """Return the proposal from which an existing wallet was created."""
        return next(plan for plan in self.all.values() if plan.charter.wallet_id == wallet_id and plan.sealed)

    def of(self, message: Message) -> WalletProposal:
        """Return the wallet proposal that a message refers to. Raises BadMessage if there is none."""
        plan = self.all.get(message.header.request_id)
        if plan is None:
            raise BadMessage("keygen-unknown", "unknown wallet proposal")
        return plan

    def consider(self, charter_bytes: bytes, wall_ms: int) -> Charter:
        """Decode and validate a proposed charter. Raises BadMessage if this node cannot accept it."""
        try:
            charter = decode(charter_bytes, Charter)
            check_charter(charter, self._roster)
            check_new(charter)
        except (RosterError, ValueError) as error:
            raise BadMessage("keygen-charter", str(error)) from None
        if encode(charter) != charter_bytes:  # its digest is later computed from either
            raise BadMessage("keygen-charter", "the charter is not canonically encoded")
        if charter.participant(self._me) is None:
            raise BadMessage("keygen-charter", "this node is not a member")
        try:
            check_named_wallets(charter, known_keys(finished(self.wallets)))
        except RosterError as error:
            raise BadMessage("keygen-leaf", str(error)) from None
        for other in self.all.values():
            same_wallet = other.charter.wallet_id == charter.wallet_id
            same_index = other.charter.index == charter.index and other.stage in SIGNED
            same_name = other.charter.name == charter.name and other.stage in {
                Stage.MADE,
                Stage.COPIED,
                Stage.COMPLETE,
            }
            if same_wallet or same_index or same_name:
                raise BadMessage("keygen-charter", "the wallet id, host key index or name is already in use")
        waiting = (p for p in self.all.values() if p.stage is Stage.PROPOSED and p.expires_at_ms >= wall_ms)
        if sum(1 for _ in waiting) >= MAX_PROPOSED or len(self.all) >= MAX_PLANS:
            raise BadMessage("keygen-busy", "this node has too many wallet proposals")
        return charter
