"""Nodes that cheat while a key is dealt."""

from __future__ import annotations

from collections.abc import Callable

from worlds.forging import Forger
from worlds.nodes import NodeWorld

from cluster.protocol.members.attempt import Attempt
from cluster.protocol.members.dealing_statements import Certified, Contributed, Dealing
from cluster.protocol.members.share_chain import wrapped
from cluster.protocol.messages.changes.members import Link, Statement
from curve import SecretScalar, tagged_hash
from frost.reshare import make_link, read_contribution
from frost.reshare.contribution import TAG
from frost.reshare.signatures import Purpose, sign


class Liar:
    """Signs steps of dealing with the keys of one seat, whose own machine is stopped."""

    def __init__(self, world: NodeWorld, seat: str) -> None:
        self.world, self.seat = world, seat
        self.vault, self.wallets = world.seats[seat].vault, world.node(seat).keygen.wallets
        self.forger = Forger(world, [seat])
        world.stop(seat)

    def statement(self, body: Dealing) -> Statement:
        return self.forger.signatures.statement(body, self.world.seats[self.seat].identity)

    def says(self, *bodies: Dealing, to: str = "node0") -> tuple[Statement, ...]:
        """Deliver statements to a node, which passes them on."""
        statements = tuple(map(self.statement, bodies))
        self.forger.deliver(to, statements=statements)
        self.world.settle(6_000)
        return statements

    def contribution(self, attempt: Attempt, alter: Callable[[bytearray], None] | None = None) -> Contributed:
        """Return this node's contribution. `alter` changes its body, which is then signed again."""
        origin, proposal = attempt.target.origin, attempt.proposal
        wallet = self.wallets[origin.wallet_id]
        raw = self.vault.deal(wallet, attempt.parent.public, proposal)
        if alter is None:
            return Contributed(proposal.id, raw)
        body, hostkey = bytearray(raw[:-128]), self.vault.secrets(origin.index).host_key
        alter(body)
        share = self.vault._shares[origin.wallet_id][""].key_share.secshare
        nonce = SecretScalar.derive(
            TAG + "nonce", SecretScalar.derive(TAG + "seed", share, hostkey, proposal.id)
        )
        possessed = bytes(body) + sign(nonce, Purpose.POSSESSION, proposal, raw[0], bytes(body))
        return Contributed(
            proposal.id, possessed + sign(hostkey, Purpose.CONTRIBUTION, proposal, raw[0], possessed)
        )

    def wrong_share(self, attempt: Attempt, victim: str) -> Contributed:
        """Return a contribution that passes the public checks, and gives one new holder a wrong share."""
        at = 1 + 33 * attempt.target.t + 32 * attempt.target.holders.index(self.world.key(victim))

        def alter(body: bytearray) -> None:
            body[at : at + 32] = tagged_hash("test/wrong share")

        return self.contribution(attempt, alter)

    def certified(
        self, attempt: Attempt, contributions: tuple[bytes, ...], transcript_id: bytes
    ) -> Certified:
        """Return a valid signature of any transcript id."""
        proposal, position = attempt.proposal, attempt.target.holders.index(self.world.key(self.seat))
        hostkey = self.vault.secrets(attempt.target.origin.index).host_key
        signature = sign(hostkey, Purpose.CERTIFICATE, proposal, position, transcript_id)
        return Certified(proposal.id, contributions, transcript_id, signature)

    def finished(self, attempt: Attempt) -> Link:
        """Return the link of an attempt that lacks only this node's certificate, which nobody else is shown."""
        signed = {holder: body.certificate for holder, body in attempt.certificates().items()}
        chosen = [attempt.contribution(key) for key in attempt.chosen([])]
        transcript, signed[self.world.key(self.seat)] = self.vault.certify(
            attempt.target.origin.index, attempt.parent.public, attempt.proposal, chosen
        )
        certificates = [signed[holder] for holder in attempt.target.holders]
        return wrapped(attempt.target, make_link(transcript, chosen, certificates))


def finished_by(world, attempt, proposal, seats):
    """Return a link for any proposal that these seats, all dishonest, deal and certify."""
    vaults, parent = [world.seats[seat].vault for seat in seats], attempt.parent.public
    raws = [vault.deal(world.wallet, parent, proposal) for vault in vaults[: attempt.parent.target.t]]
    chosen = [read_contribution(parent, proposal, raw) for raw in raws]
    signed = [vault.certify(0, parent, proposal, chosen) for vault in vaults[: proposal.n]]
    return wrapped(
        attempt.target, make_link(signed[0][0], chosen, [certificate for _, certificate in signed])
    )
