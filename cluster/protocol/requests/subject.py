"""The parsed form of a request: the spend in its PSBT, the message to sign for each input, and their ids."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from itertools import pairwise

from msgspec import Struct

from cluster.protocol.messages.changes.tags import Tags
from cluster.protocol.messages.codec import BadMessage, Message, encode
from cluster.protocol.messages.kinds import (
    MAX_INPUTS,
    MAX_NOTE_CHARS,
    MAX_PSBT_BYTES,
    NO_ID,
    Cosigned,
    Request,
    SignedMessage,
    SignerPart,
)
from cluster.protocol.messages.spending.payee_facts import ClaimedName
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.intents import SignedIntent, read_intent
from cluster.protocol.requests.offers import Offers, read_offers
from cluster.protocol.requests.payment_orders import is_order, read_ordered
from cluster.protocol.requests.proof_requests import (
    is_proof,
    proof_spend_id,
    read_claimed,
    text_id,
    write_witnesses,
)
from cluster.protocol.requests.psbt_id import psbt_id
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.origin import as_in, resharing_obstacle
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Signer
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import (
    FURTHER,
    Claim,
    FinalTransaction,
    Leaf,
    OutPoint,
    PsbtRefused,
    SigningTask,
    Spend,
    finish,
    finish_transaction,
    read_spend,
    signing_tasks,
)
from taproot.wallet import BRANCHES

NUMBER_DIGITS = 6
"""The length of the number that the owner copies from the requesting device when approving a request."""


def request_number(request_id: bytes) -> str:
    """Return a request's six-digit number. The owner copies it from the requesting device to prove having seen it."""
    value = int.from_bytes(tagged_hash("assent/request/number", request_id)[:8], "big")
    return f"{value % 10**NUMBER_DIGITS:0{NUMBER_DIGITS}d}"


_INPUTS_WITH_OUTSIDERS, _MAX_SIGNATURES = 250, 4_000

_MAX_CACHED_LEAVES = 4
"""The most script leaves per request whose signing tasks are cached. The cache is small since each can be large."""


@dataclass(frozen=True, slots=True)
class Subject:
    """A parsed request: everything that determines what would be signed, and the client that sent it."""

    wallet: Wallet
    request_id: bytes
    spend_id: bytes
    spend: Spend
    route: Route
    client: bytes
    note: str
    psbt: bytes = field(repr=False)
    intent: SignedIntent | None = field(default=None, repr=False)
    offers: Offers = field(default_factory=Offers, repr=False)
    tags: Tags | None = field(default=None, repr=False)
    names: tuple[ClaimedName, ...] = field(default=(), repr=False)
    _tasks: dict[str, tuple[SigningTask, ...]] = field(default_factory=dict, repr=False, compare=False)

    @property
    def psbt_id(self) -> bytes:
        """The hash of the PSBT. An owner's or approver's approval applies only to the PSBT with this hash."""
        return psbt_id(self.wallet, self.route.name, self.psbt)

    @property
    def rejection_id(self) -> bytes:
        """The id that all requests share which one node's refusal covers: the spend id, or that of a proof's text."""
        return self.spend_id if self.proof is None else text_id(self.wallet.wallet_id, self.proof)

    @property
    def claims_rescue(self) -> bool:
        """True if the sender calls this request a rescue. That only lets its messages pass a backlog."""
        return self.note == "rescue" and self.proof is None

    @property
    def is_channel_payment(self) -> bool:
        """True if the request orders a payment through channels, for which there is nothing to sign."""
        return self.spend.channel_payment is not None

    @property
    def proof(self) -> Claim | None:
        """The text and the paths, if the request is for a proof (BIP 322) and has no transaction."""
        return self.spend.proof

    def has_transaction(self, digits: str) -> bool:
        """Return True if the txid or the spend id starts with these hex digits, of which there are at least 8."""
        return len(digits) >= 8 and any(
            name.startswith(digits) for name in (self.spend.txid_hex, self.spend_id.hex())
        )

    @property
    def count(self) -> int:
        """The number of messages to sign (signing tasks), one per transaction input or per path of a proof."""
        return len(self.spend.inputs if self.proof is None else self.proof.paths)

    @property
    def nonce_count(self) -> int:
        """The number of public nonces that each signer provides."""
        return self.count if self.route.group.uses_nonces else 0

    @property
    def fixed_tasks(self) -> tuple[SigningTask, ...] | None:
        """The message to sign for each input, or None if the messages depend on which participants sign."""
        return self.tasks(frozenset()) if self.route.is_fixed else None

    def tasks(self, participants: frozenset[int]) -> tuple[SigningTask, ...]:
        """Return what these participants must sign for each input. Raises BadRequest if that cannot be computed."""
        if self.is_channel_payment:
            raise BadRequest("payment-order", "a payment through channels has no transaction to sign")
        leaf = self.route.leaf_for(participants)
        name = "" if leaf is None else leaf.name
        if name not in self._tasks:
            while len(self._tasks) >= _MAX_CACHED_LEAVES:
                del self._tasks[next(iter(self._tasks))]
            with _as_bad_request():
                self._tasks[name] = self._tasks_by(leaf)
        return self._tasks[name]

    def _tasks_by(self, leaf: Leaf | None) -> tuple[SigningTask, ...]:
        if self.proof is None:
            return signing_tasks(self.psbt, self.spend, self.wallet.public, leaf)
        from taproot.messages.message_proofs import proof_tasks  # imported late: few machines see a proof

        return proof_tasks(self.proof, self.wallet.public, leaf)

    def admits(self, nodes: frozenset[int], outsiders: frozenset[int]) -> bool:
        """Return True if `nodes` and the external signers `outsiders` form a quorum that is ready to sign."""
        quorums = self.quorums
        if quorums is None:
            return not outsiders and self.route.admits(nodes)
        inside = self.route.nodes
        return nodes <= inside and not outsiders & inside and nodes | outsiders in quorums

    @property
    def quorums(self) -> tuple[frozenset[int], ...] | None:
        """The quorums that can sign now, preferred first, or None if any t or more nodes can."""
        return self.offers.quorums(self.route)

    def possible_without(self, refusing: frozenset[int]) -> bool:
        """Return True if a quorum remains that can sign without the participants in `refusing`."""
        if self.quorums is None:
            return len(self.route.nodes - refusing) >= self.route.least
        return any(not quorum & refusing for quorum in self.quorums)

    def approvals_needed(self, demands: Sequence[int]) -> int:
        """Return the fewest nodes that can sign together, if each answer so far demands this many signers."""
        least, nodes = self.route.approvals, len(self.route.nodes)
        if self.proof is not None and self.quorums:  # no external signer takes part
            least = min(map(len, self.quorums))
        sizes = (size for size in range(least, nodes + 1) if sum(d > size for d in demands) <= nodes - size)
        return next(sizes, least)

    def outside(self, participants: frozenset[int]) -> tuple[Signer, ...]:
        """Return the external signers of a quorum."""
        return self.offers.of(participants, self.route)

    def session_id(self, signers: Sequence[Signer]) -> bytes:
        """Return the id of the session with these signers and nonces."""
        tasks = self.tasks(frozenset(signer.participant for signer in signers))
        return self.wallet.session_id(self.request_id, signers, tasks)

    def _tasks_of(self, signed: Signed) -> tuple[SigningTask, ...]:
        """Return what each input signs, given the signers in `signed`. Raises BadRequest unless they are a
        quorum.

        A false signer list gains nothing: if each quorum has its own script, the signatures then fail to
        verify.
        """
        signers = frozenset(signed.signers)
        if self.route.quorums is None and not resharing_obstacle(self.wallet.first_charter):
            signers = self.route.nodes  # the list may be of another share epoch, and FROST's tasks ignore it
        if not self.route.admits(signers):
            raise BadRequest("final-signers", "the listed signers do not form a quorum")
        return self.tasks(signers)

    def finish(self, signed: Signed) -> FinalTransaction:
        """Return the finalised, fully verified transaction. Raises BadRequest if the signatures do not complete it."""
        if self.proof is not None:
            raise BadRequest("proof-no-transaction", "a proof has no transaction")
        tasks = self._tasks_of(signed)
        with _as_bad_request():
            return finish(self.psbt, self.spend, tasks, signed.signatures)

    def as_in(self, roster: Roster) -> Subject:
        """Return this request with the members and threshold that its wallet has in a roster."""
        return self.with_wallet(as_in(roster, self.wallet))

    def with_wallet(self, wallet: Wallet) -> Subject:
        """Return this request for the same wallet in another share epoch."""
        return (
            self
            if wallet is self.wallet
            else replace(self, wallet=wallet, route=wallet.routes[self.route.name])
        )

    def asked_with(self, client_nonce: bytes) -> Subject:
        """Return a copy of this request whose id is recomputed from `client_nonce`. The PSBT is not reparsed."""
        spend_key = self.spend_id
        if self.proof is not None:
            spend_key = proof_spend_id(self.wallet.wallet_id, self.client, client_nonce, self.psbt)
        request_id = request_id_of(spend_key, self.client, client_nonce, self.intent, self)
        return replace(self, request_id=request_id, spend_id=spend_key)

    def body(self, client_nonce: bytes) -> Request:
        """Return the message body that asks for this."""
        intent = None if self.intent is None else self.intent.signed
        return Request(self.psbt, self.note, client_nonce, intent, self.route.name, self.tags, self.names)

    def finalise(self, signed: Signed) -> bytes:
        """Return the bytes of the finalised, verified transaction. Raises BadRequest if the signatures are invalid.

        For a proof, return its verified witnesses in a form that is no transaction.
        """
        tasks = self._tasks_of(signed)
        with _as_bad_request():
            if self.proof is None:
                return finish_transaction(self.spend, tasks, signed.signatures)
            from taproot.messages.message_proofs import proof_witnesses

            return write_witnesses(proof_witnesses(self.wallet.public, tasks, signed.signatures))

    @property
    def leaving_sats(self) -> int:
        """The amount that leaves the wallet: the payments plus the fee."""
        return self.spend.sent_sats + self.spend.fee_sats

    @property
    def next_indexes(self) -> tuple[int, int]:
        """The first receive and change indexes beyond the addresses that the spend uses (0 if it uses none).

        An input more than `FURTHER` addresses beyond the gap limit is left out.
        """
        ends = [index + self.wallet.public.gap_limit + FURTHER for index in self.wallet.next_indexes]
        claims = [*(coin.path for coin in self.spend.inputs), *(output.path for output in self.spend.outputs)]
        used = (path for path in claims if path is not None and path.branch in BRANCHES)
        paths = [path for path in used if path.index < ends[path.branch]]
        receive = max((path.index + 1 for path in paths if path.branch == 0), default=0)
        change = max((path.index + 1 for path in paths if path.branch == 1), default=0)
        return receive, change


class Signed(Struct, frozen=True):
    """The signers of a request, and each input's final signatures in the form that `taproot.finish` takes."""

    signatures: tuple[tuple[bytes, ...], ...]
    signers: tuple[int, ...]


@contextmanager
def _as_bad_request() -> Iterator[None]:
    try:
        yield
    except PsbtRefused as refused:
        raise BadRequest(refused.code, str(refused)) from None
    except ValueError as error:
        raise BadRequest("final-count", str(error)) from None


def joined(subject: Subject, parts: Iterable[SignerPart], added: Iterable[SignerPart]) -> Signed:
    """Aggregate the nodes' and external signers' partial signatures. Raises BadRequest, or Blame for a bad one.

    `parts` holds the nonces and partial signatures collected so far. `added` holds the external signers' new
    signatures, and must not repeat a signer that has signed in `parts`.
    """
    nodes = subject.route.nodes
    given = {part.participant: part.psigs for part in parts if part.psigs}
    new = {part.participant: part.psigs for part in added if part.participant not in nodes}
    if not new or new.keys() & given.keys():
        raise BadRequest("cosign-parts", "no external signer has added signatures, or one has already signed")
    if any(len(psigs) != subject.count for psigs in new.values()):
        raise BadRequest("cosign-parts", "expected one signature per input")
    quorum = frozenset(given | new)
    if not subject.route.admits(quorum):
        raise BadRequest("cosign-parts", "the signers do not form a quorum")
    pubnonces = {part.participant: part.pubnonces for part in parts}
    signers = tuple(Signer(i, pubnonces.get(i, ())) for i in sorted(quorum))
    if any(len(signer.pubnonces) != subject.nonce_count for signer in signers):
        raise BadRequest("cosign-parts", "a signer did not take part in the nonce round")
    signatures = subject.route.group.aggregate(signers, given | new, subject.tasks(quorum))
    return Signed(signatures, tuple(sorted(quorum)))


def ended(subject: Subject, parts: Sequence[SignerPart], cosigned: Cosigned) -> Signed:
    """Complete signing with the external signers' reply, `cosigned`, and return the final signatures.

    `parts` holds the nonces and partial signatures collected so far. Raises BadRequest or Blame.
    """
    if not cosigned.signatures:
        return joined(subject, parts, cosigned.parts)
    signed = Signed(cosigned.signatures, tuple(part.participant for part in parts))
    subject.finalise(signed)
    return signed


def check_parts(subject: Subject, parts: Sequence[SignerPart]) -> None:
    """Verify nodes' partial signatures before external signers add theirs. Raises Blame, BadRequest or ValueError."""
    participants = frozenset(part.participant for part in parts)
    unique = len(participants) == len(parts)
    if not unique or not subject.route.admits(participants) or not participants - subject.route.nodes:
        raise BadRequest(
            "cosign-parts", "the participants do not form a quorum that includes an external signer"
        )
    signers = tuple(Signer(part.participant, part.pubnonces) for part in parts)
    outside = {signer.participant: signer for signer in subject.outside(participants)}
    for part, signer in zip(parts, signers, strict=True):
        if part.participant in subject.route.nodes and len(part.psigs) != subject.count:
            raise BadRequest("cosign-parts", "a node has not signed every input")
        if part.participant not in subject.route.nodes and outside.get(part.participant) != signer:
            raise BadRequest("cosign-parts", "a cosigner's nonces do not match the PSBT")
        if len(part.pubnonces) != subject.nonce_count or len(part.psigs) not in {0, subject.count}:
            raise BadRequest("cosign-parts", "expected one nonce and one signature per input")
    given = {part.participant: part.psigs for part in parts if part.psigs}
    subject.route.group.check(signers, given, subject.tasks(participants))


def parse_request(wallet: Wallet, message: Message) -> Subject:
    """Parse a client's request and verify its id. Raises BadRequest if it is invalid.

    The message's signature must already be verified. The caller must check that its sender is enrolled.
    """
    body = message.body
    assert isinstance(body, Request)
    subject = describe(wallet, body, message.header.sender)
    if subject.request_id != message.header.request_id:
        raise BadRequest("request-id", "the request id does not match the PSBT, client and note")
    return subject


def describe(wallet: Wallet, body: Request, client: bytes) -> Subject:
    """Parse a request from `client` (an identity key) and compute what each input must sign. Raises BadRequest."""
    subject = read_once(wallet, body, client)
    if not subject.is_channel_payment:
        subject.tasks(frozenset())  # so that a request that cannot be signed is refused before it is judged
    return subject


def read_once(wallet: Wallet, body: Request, client: bytes) -> Subject:
    """Parse a request quickly, for a client that is about to send it. Raises BadRequest if it is invalid.

    This skips the cross-check by a second PSBT library, which runs when `Subject.tasks` is first called.
    """
    if len(body.psbt) > MAX_PSBT_BYTES:
        raise BadRequest("psbt-too-large", f"the PSBT exceeds the limit of {MAX_PSBT_BYTES} bytes")
    _note_bytes(body.note)
    if is_proof(body.psbt):
        return _read_proof(wallet, body, client)
    intent = None if body.intent is None else _intent(body.intent, wallet)
    route = wallet.routes.get(body.leaf)
    if route is None:
        raise BadRequest("request-leaf", f"this wallet has no leaf {body.leaf}")
    if not route.nodes:
        raise BadRequest(
            "request-leaf", f"leaf {body.leaf} has no node among its keys; sign it with a PSBT file instead"
        )
    spend, spend_key = read_ordered(body.psbt, wallet) if is_order(body.psbt) else _read(body, wallet, route)
    subject = Subject(
        wallet,
        NO_ID,
        spend_key,
        spend,
        route,
        client,
        body.note,
        body.psbt,
        intent,
        tags=body.tags,
        names=body.names,
    )
    _check_names(body, spend)
    if route.outsiders:
        tasks = subject.tasks(frozenset())
        with _as_bad_request():
            subject = replace(subject, offers=read_offers(body.psbt, spend, wallet, route, tasks))
    if subject.quorums == ():
        raise BadRequest(
            "cosigner-nonces",
            "the PSBT has no nonces from the external signers, who must commit first; "
            "prepare it with `assent psbt export`",
        )
    return subject.asked_with(body.client_nonce)


def _read_proof(wallet: Wallet, body: Request, client: bytes) -> Subject:
    if body.tags is not None or body.names:
        raise BadRequest("request-tags", "a proof pays nothing, so it has no tags or names")
    spend = read_claimed(body, wallet)
    route = wallet.routes[""]
    subject = Subject(wallet, NO_ID, NO_ID, spend, route, client, body.note, body.psbt)
    if subject.quorums == ():  # without offers, only the quorums of nodes remain
        raise BadRequest("proof-cosigner", "this wallet needs an external co-signer, which signs no proofs")
    return subject.asked_with(body.client_nonce)


def request_id_of(
    spend_key: bytes,
    client: bytes,
    client_nonce: bytes,
    intent: SignedIntent | None,
    content: Request | Subject,
) -> bytes:
    """Return the id of a request for the spend id `spend_key`, with the note, PSBT, tags and names of `content`."""
    note = _note_bytes(content.note)
    request_id = tagged_hash(
        "assent/request",
        spend_key,
        client,
        client_nonce,
        NO_ID if intent is None else intent.id,
        len(note).to_bytes(4, "big"),
        note,
        content.psbt,  # in full, with external signers' fields, so that one id means one PSBT
    )
    if content.tags is not None:
        request_id = tagged_hash("assent/request/tags", request_id, encode(content.tags))
    if content.names:
        request_id = tagged_hash("assent/request/names", request_id, encode(content.names))
    return request_id


def _check_names(body: Request, spend: Spend) -> None:
    """Raise BadRequest unless each name belongs to one output, in their order, so that none can go unseen."""
    outputs = [claim.output for claim in body.names if claim.name]
    is_placed = len(outputs) == len(body.names) and all(
        a < b for a, b in pairwise([*outputs, len(spend.outputs)])
    )
    if not is_placed or not names_fit(body.names, body.psbt):
        raise BadRequest("request-names", "the payees' names do not fit the outputs, or are too long")


def _intent(signed: SignedMessage, wallet: Wallet) -> SignedIntent:
    """Verify a request's signed payment intent. Raises BadRequest if it is invalid or for another wallet."""
    try:
        intent = read_intent(signed, wallet.charter.cluster_id)
    except BadMessage as bad:
        raise BadRequest(bad.code, str(bad)) from None
    if intent.wallet_id != wallet.wallet_id:
        raise BadRequest("intent-wallet", "the intent is for another wallet")
    return intent


def _note_bytes(note: str) -> bytes:
    """Return the note in UTF-8. Raises BadRequest if it is too long or not valid Unicode, as every node would."""
    if len(note) > MAX_NOTE_CHARS:
        raise BadRequest("note", f"the note is over {MAX_NOTE_CHARS} characters")
    try:
        return note.encode()
    except UnicodeEncodeError:
        raise BadRequest("note", "the note is not valid Unicode text") from None


def spend_id(wallet_id: bytes, spend: Spend, leaf: str) -> bytes:
    """Return the id of a spend, which is the same for every request for it.

    It commits to the wallet, the leaf, the unsigned transaction, and each input's prevout and sighash type.
    """
    coins = (
        (coin.outpoint, coin.amount_sats, coin.script_pubkey, coin.sighash_type) for coin in spend.inputs
    )
    return spend_id_of(wallet_id, spend.unsigned_tx, coins, leaf)


def spend_id_of(
    wallet_id: bytes, unsigned_tx: bytes, coins: Iterable[tuple[OutPoint, int, bytes, int]], leaf: str
) -> bytes:
    """Return the spend id of a raw transaction. `coins` has each input's outpoint, amount, script and sighash type."""
    leaf_name = leaf.encode()
    parts = [wallet_id, len(leaf_name).to_bytes(4, "big") + leaf_name]
    parts.append(len(unsigned_tx).to_bytes(4, "big") + unsigned_tx)
    for outpoint, amount_sats, script_pubkey, sighash_type in coins:
        parts.append(outpoint.txid + outpoint.vout.to_bytes(4, "big"))
        parts.append(amount_sats.to_bytes(8, "big"))
        parts.append(len(script_pubkey).to_bytes(4, "big") + script_pubkey)
        parts.append(sighash_type.to_bytes(4, "big"))
    return tagged_hash("assent/spend", *parts)


def _max_inputs(route: Route) -> int:
    """Return the most inputs a request may have, so that its nonces and signatures fit the message size limits."""
    if route.outsiders:
        return _INPUTS_WITH_OUTSIDERS
    keys = 1 if route.leaf is None else len(route.leaf.keys)
    return min(MAX_INPUTS, _MAX_SIGNATURES // max(1, keys))


def _read(body: Request, wallet: Wallet, route: Route) -> tuple[Spend, bytes]:
    with _as_bad_request():
        spend = read_spend(
            body.psbt,
            wallet.public,
            next_receive=wallet.next_receive,
            next_change=wallet.next_change,
            leaf=route.leaf,
        )
    if len(spend.inputs) > _max_inputs(route):
        raise BadRequest("psbt-inputs", f"the PSBT has more than {_max_inputs(route)} inputs")
    return spend, spend_id(wallet.wallet_id, spend, body.leaf)


def names_fit(names: Sequence[ClaimedName], psbt: bytes) -> bool:
    """Return True if a request has room for these names. They share the size limit of its PSBT."""
    return not names or len(psbt) + len(encode(names)) <= MAX_PSBT_BYTES
