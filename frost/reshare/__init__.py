"""Resharing: the same threshold public key for other members and another threshold.

Each of t old members deals its share to the new members (`deal`). Anybody checks and combines these
contributions (`read_contribution`, `combine`). Each new member checks its share and signs the result (`certify`).
The signed result is a public link (`make_link`), which leads to the next epoch (`follow`) and, with a new
member's host key, gives that member's share (`recover_share`).

Resharing does not make old shares worthless: t shares of any earlier epoch remain the key.
"""

from frost.reshare.accusation import accuse, convicts
from frost.reshare.contribution import Contribution, deal, read_contribution
from frost.reshare.epoch import KeyEpoch, ReshareProposal
from frost.reshare.errors import BadShare, FaultyDealer, UnsignedContribution
from frost.reshare.link import ReshareLink, follow, make_link
from frost.reshare.receive import certify, recover_share
from frost.reshare.signatures import verify_certificate
from frost.reshare.transcript import Transcript, combine

__all__ = [
    "KeyEpoch",
    "ReshareProposal",
    "Contribution",
    "Transcript",
    "ReshareLink",
    "deal",
    "read_contribution",
    "combine",
    "certify",
    "verify_certificate",
    "make_link",
    "follow",
    "recover_share",
    "accuse",
    "convicts",
    "UnsignedContribution",
    "FaultyDealer",
    "BadShare",
]
