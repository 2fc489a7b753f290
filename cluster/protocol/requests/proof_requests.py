"""The request to sign a text with some of a wallet's addresses (BIP 322). A `Request` carries it in place of a PSBT.

It is `MAGIC` and the MessagePack array `[text, [[branch, index], ...]]`. Its result is `MAGIC` and the witnesses.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Annotated, Protocol

import msgspec
from msgspec import Meta

from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.wallets.channel_wallet import channel_spec
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import CHANGE, RECEIVE
from taproot.spend import Claim, Spend, WalletPath, spend_of_claim

MAGIC = b"proof\xff"
"""The first bytes of a claim and of its result. No PSBT starts with them, so a release without proofs refuses it."""

MAX_PATHS = 250

_MAX_BYTES = 8_192

_Number = Annotated[int, Meta(ge=0, lt=2**31)]
_Encoded = tuple[str, tuple[tuple[_Number, _Number], ...]]


def is_proof(content: bytes) -> bool:
    """Return True if the `psbt` field of a request holds a claim, or a `Final.transaction` holds its witnesses."""
    return content.startswith(MAGIC)


def carries_proof(request: Message) -> bool:
    """Return True if a request holds a claim in place of a PSBT."""
    return isinstance(request.body, Request) and is_proof(request.body.psbt)


def write_claim(claim: Claim) -> bytes:
    """Return a claim as the `psbt` field of a request, with its paths sorted and distinct.

    Raise BadRequest if its text may not be signed.
    """
    from taproot.messages.message_text import text_fault  # imported late: few machines see a proof

    if (fault := text_fault(claim.text)) is not None:
        raise BadRequest("proof-text", fault)
    paths = [(path.branch, path.index) for path in sorted(set(claim.paths))]
    return MAGIC + msgspec.msgpack.encode((claim.text, paths))


def read_claim(content: bytes) -> Claim:
    """Parse the `psbt` field of a request. Raise BadRequest unless it is a valid claim in its only encoding."""
    malformed = BadRequest("proof-malformed", "the request for a proof is malformed")
    if len(content) > _MAX_BYTES:
        raise malformed
    try:
        text, paths = msgspec.msgpack.decode(content.removeprefix(MAGIC), type=_Encoded)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        raise malformed from None
    claim = Claim(text, tuple(WalletPath(*path) for path in paths))
    if write_claim(claim) != content:
        raise malformed
    if not 0 < len(paths) <= MAX_PATHS:
        raise BadRequest("proof-paths", f"a proof covers 1 to {MAX_PATHS} addresses, not {len(paths)}")
    return claim


def read_claimed(body: Request, wallet: Wallet) -> Spend:
    """Return the empty spend that stands for a claim. Raise BadRequest if the wallet may not sign.

    Any index may be proven. The spend has no inputs or outputs, so it moves no range that a machine watches.
    """
    if channel_spec(wallet.charter) is not None:
        raise BadRequest("proof-channel-wallet", "a channel wallet signs no proofs")
    if body.leaf:
        raise BadRequest("proof-leaf", "a recovery leaf signs no proofs")
    if body.intent is not None:
        raise BadRequest("proof-intent", "a proof pays nobody, so it takes no intent")
    claim = read_claim(body.psbt)
    for path in claim.paths:
        if path.branch not in (RECEIVE, CHANGE):
            raise BadRequest("proof-paths", f"{path} is neither a receive nor a change address")
    return spend_of_claim(claim, wallet.public.network)


def proof_spend_id(wallet_id: bytes, client: bytes, client_nonce: bytes, content: bytes) -> bytes:
    """Return the spend id of a claim, which approvals name.

    Whoever holds a signed text can use it, so an approval covers one request of one client.
    """
    return tagged_hash("assent/spend/proof", wallet_id, client, client_nonce, content)


def text_id(wallet_id: bytes, claim: Claim) -> bytes:
    """Return what the rejection of a proof covers: its text in this wallet, with any addresses and from any client."""
    return tagged_hash("assent/proof/text", wallet_id, claim.text.encode())


def text_id_in(request: Message) -> bytes:
    """Return the `text_id` of a request without checking its paths, or b"" if it holds no valid claim."""
    if isinstance(request.body, Request) and is_proof(request.body.psbt):
        with suppress(BadRequest):
            return text_id(request.header.wallet_id, read_claim(request.body.psbt))
    return b""


class _Subject[Signed](Protocol):
    def finalise(self, signed: Signed) -> bytes: ...


def witnesses_of[Signed](subject: _Subject[Signed], signed: Signed) -> tuple[tuple[bytes, ...], ...]:
    """Return one verified witness for each path of `subject.proof`. Raise BadRequest if a signature is invalid."""
    return read_witnesses(subject.finalise(signed))


def write_witnesses(witnesses: tuple[tuple[bytes, ...], ...]) -> bytes:
    """Return a proof's witnesses as its `Final.transaction`, which no parser of transactions accepts."""
    return MAGIC + msgspec.msgpack.encode(witnesses)


def read_witnesses(result: bytes) -> tuple[tuple[bytes, ...], ...]:
    """Return the witnesses in what `Subject.finalise` has returned for a proof."""
    return msgspec.msgpack.decode(result.removeprefix(MAGIC), type=tuple[tuple[bytes, ...], ...])
