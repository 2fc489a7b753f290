"""Have the nodes sign a PSBT that another program made."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from msgspec.structs import replace

from assent._client.datadir.records import wallet_of
from assent._client.events import DistantOutput, SpendPrepared
from assent._client.psbt.derivations import with_derivations
from assent._client.session import ClientSession
from assent._client.signing.events import NoteAttached, SwapCheckSkipped
from assent._client.signing.remedies import gap_limit_advice
from assent._client.signing.signing import SigningResult, obtain_signature
from assent._client.syncing.present import present_at
from cluster.devices.asked import same_request
from cluster.devices.replaced import signed_before
from cluster.errors import StateError, UsageError
from cluster.io.presence import exists
from cluster.process.device_connection import now
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.subject import Subject, read_once
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.spend_words import Unusual
from taproot.lightning.swap_fields import without_receipts

__all__ = ["SignedPsbt", "as_usage_error", "sign_psbt"]


@dataclass(frozen=True, slots=True)
class SignedPsbt:
    """The signatures of a PSBT, and warnings about its transaction, such as an unusual fee or a timelock."""

    signatures: SigningResult
    unusual: Unusual


def sign_psbt(
    client: ClientSession,
    wallet_name: str,
    request: Request,
    *,
    swap_id: str = "",
    timeout_s: int,
    life_s: int,
    before_asking: Callable[[], None] | None = None,
) -> SignedPsbt:
    """Have the nodes sign `request.psbt`, a PSBT that another program made.

    Derivation paths are added first, and so are the details of any Lightning swap that the PSBT pays. If
    `swap_id` is given, the PSBT must pay that swap.

    Raises BadRequest if the nodes would reject the PSBT. See `obtain_signature` for the other arguments and
    errors.
    """
    subject = _prepare(client, wallet_name, request, swap_id)
    history = client.asked_before(subject.spend)
    present = present_at(client.party.datadir, subject.wallet, subject.spend.locktime)
    unusual = Unusual.of(subject.spend, signed_before(history, subject.spend), present)
    client.progress(SpendPrepared(subject.spend, tuple(unusual.replaces), present))
    for output in subject.spend.outputs:
        if output.distant_path is not None:
            client.progress(DistantOutput(output.index, output.distant_path.index))
    if request.note:
        client.progress(NoteAttached(request.note))
    signatures = obtain_signature(
        client, subject, timeout_s=timeout_s, life_s=life_s, history=history, before_asking=before_asking
    )
    return SignedPsbt(signatures, unusual)


@contextmanager
def as_usage_error(source: str) -> Iterator[None]:
    """Report an invalid PSBT (BadRequest) in the `with` block as a UsageError that names its `source`.

    Wrap the whole signing in this, because the PSBT is parsed again after the request is sent and can still
    fail.
    """
    try:
        yield
    except BadRequest as bad:
        raise UsageError(f"{source}: {bad}{gap_limit_advice(bad.code)}", code="invalid-psbt") from None


def _prepare(client: ClientSession, wallet_name: str, request: Request, swap_id: str) -> Subject:
    wallet = wallet_of(client.book, wallet_name).wallet
    assert wallet is not None  # wallet_of returns only finished wallets
    plain = with_derivations(client.progress, wallet, request.psbt)
    psbt, identity = _with_proofs(client, wallet, plain, swap_id), client.party.part.identity
    subject = read_once(wallet, replace(request, psbt=psbt), identity)
    history = client.asked_before(subject.spend) if psbt != plain else ()
    # The proofs list preimages, which change with each paid invoice, but the same file must find its earlier
    # request.
    for asked in history:
        if without_receipts(asked.subject.psbt) == without_receipts(psbt):
            earlier = read_once(wallet, replace(request, psbt=asked.subject.psbt), identity)
            if same_request(history, earlier, now().wall_ms) is not None:
                return earlier
    return subject


def _with_proofs(client: ClientSession, wallet: Wallet, psbt: bytes, swap_id: str) -> bytes:
    """Add the details of each Lightning swap that the PSBT pays. The nodes keep them to sign a refund later."""
    if not swap_id and not exists(client.party.datadir.coins_file(wallet.wallet_id)):
        return psbt
    from assent._client.swap_proofs import with_swap_proofs
    from cluster.io.walletdb.database import WalletDb
    from cluster.io.walletdb.swaps import Swaps

    try:
        with WalletDb.opened(client.party.datadir, wallet) as book:
            swaps = Swaps(book)
            return with_swap_proofs(psbt, wallet, swaps, swaps.named(swap_id) if swap_id else None)
    except StateError as error:
        if swap_id:
            raise
        client.progress(SwapCheckSkipped(str(error)))
        return psbt
