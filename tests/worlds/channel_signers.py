"""The secrets of the members of a channel wallet, with no log or rules around them, and a stock MuSig2 peer."""

from functools import cache

from nacl.signing import SigningKey
from worlds.nested import Peer, fresh, number, scalar, share_key

from cluster.features.channels.signer.secrets import ChannelSecrets
from frost.locks import lock_point, make_lock
from frost.nested import FundingKey, NestedSession, sum_nonces
from lightning.book import MIN_BITS, Lock, Purpose, lock_label
from lightning.dealing import deal
from lightning.group import Group
from lightning.keys import Role, base_path
from lightning.log.state import Signers

CHANNEL, BOOK_ID, INDEX, LEADER = b"c" * 32, b"b" * 32, 7, b"l" * 32
DEALER = SigningKey(b"d" * 32)


class Members:
    """A t-of-n channel wallet with one channel. `secrets[i]` is member i's part of the vault."""

    def __init__(self, t=2, n=3, shares=None):
        self.shares = shares or share_key(t, n)
        self.threshold_key = self.shares[0].key
        key = self.threshold_key.thresh_pk.to_bytes()
        self.group = Group("regtest", b"w" * 16, key, fresh(), t, 1, tuple(fresh() for _ in range(n)))
        self.secrets = [ChannelSecrets(lambda _, share=share: share) for share in self.shares]
        path = base_path(self.group, Role.FUNDING, INDEX)
        self.tweaks, self.peer = path.tweaks, Peer(path.point(self.group))
        self.key = FundingKey(path.point(self.group), self.peer.key)

    def named(self, ids, lock_number=0, secret=None):
        """Return these signers with a new exit lock."""
        label = lock_label(self.group.key, Purpose.EXIT, BOOK_ID, lock_number)
        lock = make_lock(secret or scalar(number()), self.threshold_key.thresh_pk, label, fresh())
        return Signers(ids, Lock(lock_number, lock))

    def exit_nonces(self, named):
        return [
            (self.secrets[i].make_exit_nonce(self.group, CHANNEL, INDEX, named, fresh()),) for i in named.ids
        ]

    def nonces(self, ids, place, htlcs=0, channel=CHANNEL):
        return [self.secrets[i].nonces(self.group, channel, place, INDEX, ids, htlcs, fresh()) for i in ids]

    def claim_nonces(self, ids, count, name=b"claim", leader=LEADER):
        return [
            self.secrets[i].claim_nonces(self.group, CHANNEL, leader, name, ids, count, fresh()) for i in ids
        ]

    def session(self, ids, nonces, *, ahead=False, exit_point=None, peer_nonce=None, msg=None):
        """Return a session, by default for a new message and a new nonce of the peer."""
        sums, theirs = sum_nonces(sent[0] for sent in nonces), peer_nonce or self.peer.nonce()
        return NestedSession(self.key, ids, sums, theirs, msg or fresh(), exit_point=exit_point, ahead=ahead)

    def exit_session(self, named, nonces):
        """Return the session of our commitment, and the peer's partial signature."""
        session = self.session(named.ids, nonces, ahead=True, exit_point=lock_point(named.exit_lock.data))
        return session, self.peer.sign(session.our_nonce, session.msg)


def deal_book(key, entropy=None, bits=MIN_BITS, progress=None, sign=lambda msg: DEALER.sign(msg).signature):
    return deal("regtest", key, bits, bytes(DEALER.verify_key), sign, entropy or fresh(), progress)


@cache
def dealt():
    """Return the shares of a 2-of-3 key and the files of two books for it, made once for each process."""
    shares = share_key(2, 3)
    key = shares[0].key.thresh_pk.to_bytes()
    return shares, deal_book(key), deal_book(key)
