"""All that the adversary has seen, and what it can make of that with the hostile members' shares."""

from collections import defaultdict
from copy import copy
from hashlib import sha256
from typing import NamedTuple

from cluster.features.channels.signer.secrets import ChannelSecrets
from frost.locks import unlock
from lightning.bolt3.commitment import Commitment
from lightning.bolt3.tx import Tx
from lightning.book import Lock, Purpose, lock_label
from lightning.log import sessions
from lightning.preimages import unlock_preimage


class Theirs(NamedTuple):
    """A commitment of the peer, signed, with our signature for each second level."""

    built: Commitment
    tx: Tx
    htlc_signatures: tuple


class Loot:
    """`openings` is by a lock's point, and then by member."""

    def __init__(self, group):
        self.group, self.shares = group, {}
        self.invoices = []
        self.openings, self.preimages, self._unlocked = defaultdict(dict), {}, {}

    def with_shares(self, shares):
        """Return a copy for a run in which these members, by index, are hostile."""
        loot = copy(self)
        vars(loot).update({name: copy(v) for name, v in vars(self).items() if isinstance(v, list | dict)})
        loot.openings = defaultdict(dict, {key: dict(known) for key, known in self.openings.items()})
        loot.shares = shares
        return loot

    def signer(self, member):
        """Return the secrets of a hostile member, which remember no earlier nonce."""
        return ChannelSecrets(lambda _: self.shares[member])

    def note_opening(self, lock, member, point):
        self.openings[lock[:33]][member] = point

    def note_items(self, items):
        """Keep whatever may be a preimage."""
        self.preimages |= {sha256(item).digest(): item for item in items if len(item) == 32}

    def preimage(self, invoice):
        """Return the preimage of one of our invoices, or None."""
        group, openings = self.group, self.openings[invoice.lock[:33]]
        if invoice.payment_hash not in self.preimages and len(openings.keys() | self.shares) >= group.t:
            own = {i: self.signer(i).preimage_opening(group, invoice) for i in self.shares}
            self.note_items(filter(None, [unlock_preimage(group.t, group.key, invoice, openings | own)]))
        return self.preimages.get(invoice.payment_hash)

    def secret(self, channel, ours):
        """Return the revocation secret of one of our commitments, or None."""
        return self._unlock(channel, Purpose.SECRET, Lock(ours.number, ours.secret_lock))

    def exits(self, link):
        """Yield each of our commitments that it can publish, signed, and whether it has the revocation secret."""
        for channel, ours in link.ours:
            if secret := self._unlock(channel, Purpose.EXIT, ours.signers.exit_lock):
                yield sessions.exit_tx(self.group, channel, ours, secret), bool(self.secret(channel, ours))

    def _unlock(self, channel, purpose, lock):
        group, book_id, key = self.group, channel.proposal.book.id, lock.data[:33]
        if not self._unlocked.get(key) and len(self.openings[key].keys() | self.shares) >= group.t:
            own = {i: self.signer(i).opening(group, purpose, book_id, lock) for i in self.shares}
            label = lock_label(group.key, purpose, book_id, lock.number)
            self._unlocked[key] = unlock(group.t, self.openings[key] | own, lock.data, label)
        return self._unlocked.get(key)
