"""Whole resharing runs in one process, and a dealer that can lie.

`forge` builds a contribution with integers and without `frost.reshare`'s helpers, so it also checks the format.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from hashlib import sha256
from math import prod

from signers import frost_dealer

from curve import N, Point, Scalar, SecretScalar, schnorr_sign, schnorr_verify, tagged_hash
from frost import CoordinatorSession, KeyShare, SignerSession
from frost.reshare import (
    KeyEpoch,
    ReshareLink,
    ReshareProposal,
    certify,
    combine,
    deal,
    follow,
    make_link,
    read_contribution,
    recover_share,
)

G = Point.GENERATOR


def host(name):
    return SecretScalar.derive("test host", repr(name).encode())


def hosts(*names):
    return tuple(map(host, names))


def pubkeys(keys):
    return tuple(key.point().to_bytes() for key in keys)


def as_int(secret):
    return int.from_bytes(secret.expose())


def times_g(value):
    return Scalar(value) * G


def weight(position, positions):
    others = [other for other in positions if other != position]
    return prod((other + 1) * pow(other - position, -1, N) for other in others) % N


def interpolate(values):
    """Return the value at zero of the lowest polynomial through {position: value}."""
    return sum(weight(position, values) * value for position, value in values.items()) % N


@dataclass(frozen=True)
class Holders:
    """An epoch with all its secrets, and the link that led to it."""

    epoch: KeyEpoch
    hosts: Sequence[SecretScalar]
    shares: Sequence[KeyShare]
    link: ReshareLink | None = None

    @property
    def thresh_pk(self):
        return self.epoch.key.thresh_pk

    def value(self, position):
        return as_int(self.shares[position].secshare)

    def propose(self, t, new_hosts, number=None):
        number = self.epoch.number + 1 if number is None else number
        return ReshareProposal(self.epoch.id, number, b"c" * 32, t, pubkeys(new_hosts))

    def deal(self, dealer, proposal):
        return deal(self.epoch, self.shares[dealer], self.hosts[dealer], proposal)

    def read(self, proposal, raw):
        return read_contribution(self.epoch, proposal, raw)

    def contributions(self, proposal, dealers):
        return [self.read(proposal, self.deal(dealer, proposal)) for dealer in dealers]

    def finish(self, proposal, chosen, new_hosts):
        certificates = [certify(self.epoch, proposal, chosen, key)[1] for key in new_hosts]
        made = make_link(combine(self.epoch, proposal, chosen), chosen, certificates)
        link = ReshareLink.read(made.to_bytes())
        shares = [recover_share(self.thresh_pk, link, key) for key in new_hosts]
        return Holders(follow(self.epoch, link), new_hosts, shares, link)

    def change(self, t, new_hosts, dealers):
        proposal = self.propose(t, new_hosts)
        return self.finish(proposal, self.contributions(proposal, dealers), new_hosts)

    def signs_for(self, thresh_pk, ids, msg=b"m" * 32):
        """Return True if these members make a BIP 340 signature of `thresh_pk`."""
        signers = self.epoch.key.signers(ids)
        sessions = {
            i: SignerSession.open(self.shares[i], tweaks=[], msg=msg, rand=bytes([i + 1]) * 32) for i in ids
        }
        pubnonces = {i: session.pubnonce for i, session in sessions.items()}
        coordinator = CoordinatorSession.open(signers, tweaks=[], msg=msg, pubnonces=pubnonces)
        for i, session in sessions.items():
            coordinator.add(i, session.sign(signers, pubnonces))
        return schnorr_verify(thresh_pk.xonly(), msg, coordinator.aggregate())


def first(t, n, seed="reshare", keys=None):
    """Return epoch 0 of a dealt key. Unless `keys` are given, the members are `host(0)` to `host(n - 1)`."""
    dealt, keys = frost_dealer.deal(t, n, seed), keys or hosts(*range(n))
    epoch_id = tagged_hash("test epoch", dealt.info.thresh_pk)
    return Holders(KeyEpoch(epoch_id, 0, pubkeys(keys), dealt.key), keys, dealt.shares)


def signed(key, purpose, proposal, position, body=b""):
    digest = tagged_hash(f"assent/reshare/{purpose}", proposal.id, bytes([position]), body)
    return schnorr_sign(key, digest, bytes(32))


def pad(proposal, dealer, receiver, pubnonce, shared):
    parts = (sha256(shared.to_bytes()).digest(), pubnonce.to_bytes(), bytes([dealer, receiver]), proposal.id)
    return int.from_bytes(tagged_hash("assent/reshare/pad", *parts)) % N


def nonce_of(dealer):
    return host(("nonce", dealer))


def forged_pad(proposal, dealer, receiver, nonce=None):
    nonce = nonce or nonce_of(dealer)
    shared = Scalar(as_int(nonce)) * Point.from_bytes(proposal.hostpubkeys[receiver])
    return pad(proposal, dealer, receiver, nonce.point(), shared)


def opened(proposal, contribution, receiver, key):
    """Return the value that one contribution gives the receiver with this host key."""
    shared = Scalar(as_int(key)) * contribution.pubnonce
    used = pad(proposal, contribution.dealer, receiver, contribution.pubnonce, shared)
    return (int(contribution.ciphertexts[receiver]) - used) % N


def forge(holders, dealer, proposal, coefficients=None, *, errors=None, nonce=None, **replaced):
    """Return a signed contribution. `errors` adds to the values of receivers; `replaced` overrides fields."""
    key, nonce = holders.hosts[dealer], nonce or nonce_of(dealer)
    coefficients = range(7, 6 + proposal.t) if coefficients is None else coefficients
    polynomial = [holders.value(dealer), *coefficients]

    def ciphertext(receiver):
        value = sum(c * (receiver + 1) ** k for k, c in enumerate(polynomial))
        value += (errors or {}).get(receiver, 0) + forged_pad(proposal, dealer, receiver, nonce)
        return (value % N).to_bytes(32)

    fields = {
        "commitments": b"".join(times_g(c).to_bytes_with_infinity() for c in coefficients),
        "pubnonce": nonce.point().to_bytes(),
        "ciphertexts": b"".join(map(ciphertext, range(proposal.n))),
        "consent": signed(key, "consent", proposal, dealer),
    }
    possession = replaced.pop("possession", None)
    body = bytes([dealer]) + b"".join((fields | replaced).values())
    body += possession or signed(nonce, "possession", proposal, dealer, body)
    return body + signed(key, "contribution", proposal, dealer, body)


def certified(transcript, consents, new_hosts):
    """Return a link that the new members signed without checking anything."""
    certificates = tuple(
        signed(key, "certificate", transcript.proposal, position, transcript.id)
        for position, key in enumerate(new_hosts)
    )
    return ReshareLink(transcript, tuple(consents), certificates)
