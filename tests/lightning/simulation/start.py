"""The wallet and the channel with which runs begin. Each is made once in a process, by members who are all honest."""

from dataclasses import dataclass, field, replace
from functools import cache
from typing import NamedTuple

from msgspec import structs
from worlds.channel_members import HOST, TIP, Nodes
from worlds.policed import FRIENDS

from cluster.features.channels.protocol import orders
from cluster.features.channels.protocol.group import group_of
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from lightning.bolt3 import funding_script
from lightning.bolt3.tx import REPLACEABLE, Input, Output, Tx
from lightning.dealing import Book, deal
from lightning.keys import basepoints
from lightning.log import validator
from lightning.log.certificates import sign_verdict
from lightning.log.state import Bounds, Proposal, State
from lightning.log.steps import Fact, FactKind, Fund, Open, Seen, Sign, Upgrade
from lightning.terms import Limits
from taproot import WalletPath
from tests.lightning.simulation import payments
from tests.lightning.simulation.chain import Chain
from tests.lightning.simulation.loot import Loot
from tests.lightning.simulation.money import Outside
from tests.lightning.simulation.peer import Peer
from tests.lightning.simulation.run import COMMITMENT_FEERATE, Run
from tests.lightning.simulation.thief import COIN_SCRIPT

SATS, PUSH_SATS, COINS_SATS = 1_000_000, 100_000, (200_000, 60_000)
LIMITS = Limits(354, SATS * 1000, SATS // 100, 1, 1008, 30)
"""What the host announces under the built-in policy."""


class Shape(NamedTuple):
    t: int
    n: int
    f: int = 1

    def __str__(self):
        return f"{self.t}-of-{self.n}" + f" with f = {self.f}" * (self.f > 1)


@dataclass(frozen=True)
class Start:
    """`paths` has the branch and index of the wallet's scripts, and `shares` each member's share."""

    nodes: Nodes
    wallet: object
    shares: list
    book: Book
    peer: Peer
    paths: dict
    loot: Loot
    chain: Chain
    outside: Outside | None = None
    state: State = field(default_factory=State)
    certificate: object = None
    commits: dict = field(default_factory=dict)
    payees: dict = field(default_factory=dict)
    channel_id = b"c" * 32
    delay = LIMITS.delay

    @property
    def key(self):
        return self.shares[0].key


class _Founders(Nodes):
    f = 1

    def charter(self, index=0, name="vault"):
        charter = super(Nodes, self).charter(index, name)
        host = self.seats[HOST].identity.public
        return structs.replace(charter, spec=spec_for_channels(charter.spec, self.f, host))


@cache
def _wallet(shape):
    nodes = _Founders(shape.t, shape.n)
    nodes.f = shape.f
    for name in nodes.node_names:
        nodes.adopt(name, FRIENDS)
    wallet = nodes.make_channel_wallet()
    assert nodes.run(
        lambda: all(nodes.node(n).keygen.wallets[wallet.wallet_id].may_receive for n in nodes.node_names)
    )
    group, client = group_of(wallet), nodes.seats["client"].identity
    book = Book.read(
        deal("regtest", group.key, 9, client.public, client.sign, b"b" * 32, None), "regtest", group.key
    )
    shares = [nodes.seats[name].vault.key_share(wallet.wallet_id) for name in nodes.node_names]
    paths = {wallet.public.script(WalletPath(*path)): path for path in ((0, 0), (1, 0))}
    return Start(
        nodes, wallet, shares, book, Peer(basepoints(group, 0).funding), paths, Loot(group), Chain(TIP)
    )


@cache
def start_of(shape, we_fund):
    """Return an open channel in which both sides have paid, so that the peer has revoked states worth publishing."""
    start = _wallet(shape)
    funding = _funding(start)
    outside = Outside(
        frozenset(start.paths),
        (funding.txid(), 0),
        we_fund,
        sum(COINS_SATS) + (SATS if we_fund else PUSH_SATS),
    )
    run = Run(replace(start, outside=outside), "start", hostile=())
    _open(run, funding, we_fund)
    payments.make_history(run)
    host, members = run.host, run.members
    for i in members.honest:
        host.ask(i, orders.AskLog())
    changes = {"state": host.state, "certificate": host.certificate, "commits": members.commits}
    return replace(
        start,
        nodes=members,
        loot=run.loot,
        chain=run.chain,
        outside=run.outside,
        payees=run.payees,
        **changes,
    )


def _funding(start):
    """Return one transaction that brings the channel's coin, the wallet's coins, and one of the adversary."""
    channel = Output(
        SATS, funding_script(basepoints(start.loot.group, 0).funding, start.peer.side.keys.funding)
    )
    coins = (Output(sats, next(iter(start.paths))) for sats in COINS_SATS)
    return Tx((Input(b"f" * 32, 0, REPLACEABLE),), (channel, *coins, Output(5_000, COIN_SCRIPT)))


def _open(run, funding, we_fund):
    host, start, group = run.host, run.start, run.members.group

    def verdicts(subject):
        return tuple(sign_verdict(group, subject, i, run.members.signer(i)) for i in range(group.w))

    terms = we_fund, SATS, 0 if we_fund else PUSH_SATS * 1000, COMMITMENT_FEERATE, LIMITS
    bounds = Bounds(2016, 200_000, COMMITMENT_FEERATE)
    proposal = Proposal(
        start.channel_id, start.peer.node_id, *terms, bounds, start.book.header, 0, 0, TIP, 100
    )
    host.needs_signers = False
    upgrades = (Upgrade(rules) for rules in range(2, validator.RULES + 1))
    host.commit([*upgrades, Open(proposal, verdicts(proposal), host.named(0))])
    unsigned_tx = funding.to_bytes() if we_fund else b""
    fund = Fund(start.channel_id, start.peer.side, start.peer.point(0), funding.txid(), 0, unsigned_tx)
    sign = Sign(start.channel_id)
    host.commit(
        [fund, sign, host.take((), (fund, sign))] if we_fund else [fund, host.take((), (fund,)), sign]
    )
    run.chain.give(funding)
    run.chain.mine(TIP + 6)
    fact = Fact(start.channel_id, FactKind.FUNDED)
    host.commit([Seen(fact, verdicts(fact))])
