"""The part of the vault that signs and opens locks for channels. No other channel code touches a share.

It decides nothing: the caller has checked the rules, and has built each session and digest itself. Nonces stay in
memory. Each is made for one set of signers, and is consumed by its first use, even if signing fails.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, Literal, NamedTuple

from cluster.features.channels.protocol.members.signing_orders import Place
from cluster.signer.node.vault import NoncesGone, Vault
from curve import Point, tweaked_key
from frost.errors import ProtocolError
from frost.keys import KeyShare
from frost.locks import lock_point, opening, prove_opening
from frost.nested import NestedNonce, NestedSession
from frost.nonces import SecNonce, nonce_gen
from frost.session import SignerSession
from lightning.book import BOOK_TAG, Lock, Purpose, lock_label
from lightning.group import Group
from lightning.keys import Role, base_path
from lightning.log.state import Signers
from lightning.node_key import identity_label
from lightning.preimages import InvoiceLock, invoice_label
from lightning.signing import BySigner, KeyTask, check_nonces, read_nonce, scaled_key
from lightning.values import Refusal, digest

EXIT: Final = "exit"
"""The place of the nonce for our next commitment."""

MAX_CLAIMS = 32
"""The most claims of one channel for which one leader holds nonces. A further one replaces its oldest."""


class _ClaimPlace(NamedTuple):
    leader: bytes
    name: bytes


_AnyPlace = Place | Literal["exit"] | _ClaimPlace


@dataclass(slots=True)
class _Held:
    """The nonces of one place and, once they have signed, the hash of what they signed with the parts."""

    signers: tuple[int, ...]
    funding: NestedNonce | None
    others: tuple[SecNonce, ...]
    is_spent: bool = False
    answer: tuple[bytes, tuple[bytes, ...]] | None = None

    @property
    def pubnonces(self) -> tuple[bytes, ...]:
        first = () if self.funding is None else (self.funding.pubnonce,)
        return (*first, *(nonce.pubnonce for nonce in self.others))

    def wipe(self) -> None:
        self.is_spent = True
        if self.funding is not None:
            self.funding.wipe()
        for nonce in self.others:
            nonce.wipe()


class ChannelSecrets:
    """A node's nonces for channels, and its use of the shares of channel wallets.

    Every `entropy` is 32 fresh random bytes, and `index` is the channel's key index. A method that makes nonces raises
    ValueError unless the signers are an ascending quorum with this member. A method that signs answers an exact repeat
    with the same parts. It raises NoncesGone if it has no nonces, or they do not form a session with its arguments.
    """

    def __init__(self, key_share: Callable[[bytes], KeyShare]) -> None:
        """`key_share` returns this node's share by wallet id. A node uses `of`, so that its vault can wipe nonces."""
        self._key_share = key_share
        self._held: dict[tuple[bytes, bytes, _AnyPlace], _Held] = {}
        self._last_exit: dict[tuple[bytes, bytes], Signers] = {}
        self._batches = 0

    @classmethod
    def of(cls, vault: Vault) -> ChannelSecrets:
        """Return the vault's one instance, which the first call creates."""
        if not isinstance(vault.channels, cls):
            vault.channels = cls(vault.key_share)
        return vault.channels

    # Our own commitment.

    def make_exit_nonce(
        self, group: Group, channel_id: bytes, index: int, signers: Signers, entropy: bytes
    ) -> bytes | None:
        """Make the one nonce for an exit lock, and return it. A repeat returns the same nonce, or None.

        This memory ends with the process, so call it only when the entry that names the lock is first acknowledged.
        """
        last = self._last_exit.get((group.wallet_id, channel_id))
        # With two nonces for one lock, the peer could choose which of two commitments our exit completes.
        if last is not None and signers.exit_lock.number <= last.exit_lock.number:
            return self.exit_nonce(group, channel_id, last.exit_lock.number) if signers == last else None
        exit_point = lock_point(signers.exit_lock.data)
        funding = self._funding_nonce(group, index, signers.ids, entropy, exit_point, ahead=True)
        self._last_exit[group.wallet_id, channel_id] = signers
        return self._hold(group, channel_id, EXIT, _Held(signers.ids, funding, ()))[0]

    def exit_nonce(self, group: Group, channel_id: bytes, lock_number: int) -> bytes | None:
        """Return the public nonce for this exit lock, or None if it was used, wiped or never made."""
        held = self._held.get((group.wallet_id, channel_id, EXIT))
        if held is None or held.is_spent:
            return None
        is_current = self._last_exit[group.wallet_id, channel_id].exit_lock.number == lock_number
        return held.pubnonces[0] if is_current else None

    def presign(
        self, group: Group, channel_id: bytes, session: NestedSession, nonces: BySigner, peer_psig: bytes
    ) -> bytes:
        """Return this member's part of the pre-signature of our commitment, which the peer has signed."""
        return self._sign(group, channel_id, EXIT, session, nonces, (), peer_psig)[0]

    # The peer's commitment, and a mutual close.

    def nonces(
        self,
        group: Group,
        channel_id: bytes,
        place: Place,
        index: int,
        signers: Sequence[int],
        htlcs: int,
        entropy: bytes,
    ) -> tuple[bytes, ...]:
        """Replace the nonces of a place, and return the funding nonce and then one for each of `htlcs` outputs."""
        funding = self._funding_nonce(group, index, signers, entropy, None, ahead=place is Place.CLOSEE)
        others = self._other_nonces(group, signers, htlcs, entropy)
        return self._hold(group, channel_id, place, _Held(tuple(signers), funding, others))

    def sign(
        self,
        group: Group,
        channel_id: bytes,
        place: Place,
        session: NestedSession,
        nonces: BySigner,
        tasks: Sequence[KeyTask] = (),
        peer_psig: bytes | None = None,
    ) -> tuple[bytes, ...]:
        """Return the part for the funding key, and then one for each task. `Place.CLOSEE` needs `peer_psig`."""
        return self._sign(group, channel_id, place, session, nonces, tasks, peer_psig)

    def signers(self, group: Group, channel_id: bytes, place: Place) -> tuple[int, ...]:
        """Return the signers that the nonces of a place were made for. Raise NoncesGone if it has none."""
        return self._find(group, channel_id, place).signers

    # Claims.

    def claim_nonces(
        self,
        group: Group,
        channel_id: bytes,
        leader: bytes,
        name: bytes,
        signers: Sequence[int],
        count: int,
        entropy: bytes,
    ) -> tuple[bytes, ...]:
        """Return `count` nonces for the claim that the caller calls `name`. One leader never replaces another's."""
        held = _Held(tuple(signers), None, self._other_nonces(group, signers, count, entropy))
        pubnonces = self._hold(group, channel_id, _ClaimPlace(leader, name), held)
        places = [
            place
            for wallet, channel, place in self._held
            if (wallet, channel) == (group.wallet_id, channel_id)
        ]
        for place in [p for p in places if isinstance(p, _ClaimPlace) and p.leader == leader][:-MAX_CLAIMS]:
            self._held.pop((group.wallet_id, channel_id, place)).wipe()
        return pubnonces

    def sign_claim(
        self,
        group: Group,
        channel_id: bytes,
        leader: bytes,
        name: bytes,
        nonces: BySigner,
        tasks: Sequence[KeyTask],
    ) -> tuple[bytes, ...]:
        """Return a part for each input of a claim."""
        return self._sign(group, channel_id, _ClaimPlace(leader, name), None, nonces, tasks, None)

    # Locks, and wiping.

    def opening(self, group: Group, purpose: Purpose, book_id: bytes, lock: Lock) -> bytes:
        """Return this member's opening of a lock. Raise Refusal if it was made for another purpose, book or number."""
        share = self._share(group)
        try:
            return opening(share, lock.data, lock_label(group.key, purpose, book_id, lock.number))
        except ValueError:
            reason = f"this is not {purpose.name.lower()} lock {lock.number} of the channel's book"
            raise Refusal(BOOK_TAG, reason) from None

    def preimage_opening(self, group: Group, invoice: InvoiceLock) -> bytes:
        """Return this member's opening of a preimage. Raise ValueError if the lock is not for its hash and amount."""
        label = invoice_label(group.key, invoice.payment_hash, invoice.msat)
        return opening(self._share(group), invoice.lock, label)

    def preimage_proof(self, group: Group, invoice: InvoiceLock, entropy: bytes) -> bytes:
        """Return the proof that this member's opening of a preimage is right."""
        label = invoice_label(group.key, invoice.payment_hash, invoice.msat)
        return prove_opening(self._share(group), invoice.lock, label, entropy)

    def identity_opening(self, group: Group, lock: bytes) -> bytes:
        """Return this member's opening of the node key. Raise ValueError if the lock was made for anything else."""
        return opening(self._share(group), lock, identity_label(group.key, lock[:33]))

    def wipe(
        self,
        wallet_id: bytes | None = None,
        channel_id: bytes | None = None,
        place: Place | Literal["exit"] | None = None,
    ) -> None:
        """Wipe all nonces, or only those of a wallet, a channel or a place."""
        for key in list(self._held):
            if all(
                wanted in (None, own) for wanted, own in zip((wallet_id, channel_id, place), key, strict=True)
            ):
                self._held.pop(key).wipe()

    # Helpers.

    def _share(self, group: Group) -> KeyShare:
        share = self._key_share(group.wallet_id)
        if share.key.thresh_pk.to_bytes() != group.key:
            raise ValueError("this node's share is not one of the channel wallet's key")
        return share

    def _next_batch(self) -> bytes:
        # Defence in depth from BIP 445: the counter differs even if the entropy repeats.
        self._batches += 1
        return b"assent/channel" + self._batches.to_bytes(8)

    def _funding_nonce(
        self,
        group: Group,
        index: int,
        signers: Sequence[int],
        entropy: bytes,
        exit_point: Point | None,
        *,
        ahead: bool,
    ) -> NestedNonce:
        share, tweaks = self._share(group), base_path(group, Role.FUNDING, index).tweaks
        extra_in = self._next_batch()
        return NestedNonce(
            share, tweaks, signers, entropy, exit_point=exit_point, ahead=ahead, extra_in=extra_in
        )

    def _other_nonces(
        self, group: Group, signers: Sequence[int], count: int, entropy: bytes
    ) -> tuple[SecNonce, ...]:
        share = self._share(group)
        if share.signer_id not in share.key.signers(signers).ids or list(signers) != sorted(signers):
            raise ValueError("the signers must be ascending, and include this member")
        return tuple(
            nonce_gen(
                entropy, secshare=share.secshare, signer_id=share.signer_id, extra_in=self._next_batch()
            )[0]
            for _ in range(count)
        )

    def _hold(self, group: Group, channel_id: bytes, place: _AnyPlace, held: _Held) -> tuple[bytes, ...]:
        key = (group.wallet_id, channel_id, place)
        if key in self._held:
            self._held.pop(key).wipe()
        self._held[key] = held
        return held.pubnonces

    def _find(self, group: Group, channel_id: bytes, place: _AnyPlace) -> _Held:
        held = self._held.get((group.wallet_id, channel_id, place))
        if held is None:
            raise NoncesGone
        return held

    def _sign(
        self,
        group: Group,
        channel_id: bytes,
        place: _AnyPlace,
        session: NestedSession | None,
        nonces: BySigner,
        tasks: Sequence[KeyTask],
        peer_psig: bytes | None,
    ) -> tuple[bytes, ...]:
        held, question = self._find(group, channel_id, place), _question(session, nonces, tasks)
        if held.answer is not None and held.answer[0] == question:
            return held.answer[1]
        try:
            parts = _parts(self._share(group), held, session, nonces, tasks, peer_psig)
        except (ValueError, ProtocolError):
            raise NoncesGone from None
        finally:
            held.wipe()
        held.answer = question, parts
        return parts


def _question(session: NestedSession | None, nonces: BySigner, tasks: Sequence[KeyTask]) -> bytes:
    keys = [
        (path.tweaks, None if path.factor is None else path.factor.to_bytes(), msg) for path, msg in tasks
    ]
    return digest("question", (None if session is None else session.id, nonces, keys))


def _parts(
    share: KeyShare,
    held: _Held,
    session: NestedSession | None,
    nonces: BySigner,
    tasks: Sequence[KeyTask],
    peer_psig: bytes | None,
) -> tuple[bytes, ...]:
    check_nonces(held.signers, nonces, len(held.pubnonces))
    columns, parts = list(zip(*nonces, strict=True)), []
    if held.funding is not None and session is not None:
        parts.append(held.funding.sign(session, columns.pop(0), peer_psig))
    for secnonce, task, column in zip(held.others, tasks, columns, strict=True):
        parts.append(_sign_task(share, secnonce, task, dict(zip(held.signers, column, strict=True))))
    return tuple(parts)


def _sign_task(share: KeyShare, secnonce: SecNonce, task: KeyTask, pubnonces: dict[int, bytes]) -> bytes:
    """Sign by BIP 445, whose nonce coefficient covers the key, so the key may be named after the nonce."""
    path, msg = task
    key = scaled_key(share.key, path.factor)
    scaled = None if path.factor is None else share.secshare.mul(path.factor)
    try:
        own = share if scaled is None else KeyShare(key, share.signer_id, scaled)
        session = SignerSession(own, tweaked_key(key.thresh_pk, path.tweaks), msg, secnonce)
        return session.sign(key.signers(list(pubnonces)), pubnonces, read=read_nonce)
    finally:
        if scaled is not None:
            scaled.wipe()
