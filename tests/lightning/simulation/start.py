"""The wallet and the channels with which runs begin. Each is made once in a process, by members who are all honest."""

from dataclasses import dataclass, field, replace
from functools import cache

from msgspec import structs
from worlds.books import dealt_book
from worlds.channel_members import HOST, TIP, Nodes
from worlds.policed import FRIENDS

from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members import orders
from cluster.protocol.wallets.channel_wallet import spec_for_channels
from lightning.bolt3 import funding_script
from lightning.bolt3.tx import REPLACEABLE, Input, Output, Tx
from lightning.keys import basepoints
from lightning.log.certificates import sign_verdict
from lightning.log.state import Bounds, Proposal, State
from lightning.log.steps import Fact, FactKind, Fund, Open, Seen, Sign, Upgrade
from lightning.terms import Limits
from taproot import WalletPath
from tests.lightning.simulation import payments
from tests.lightning.simulation.chain import Chain
from tests.lightning.simulation.forwards import moves
from tests.lightning.simulation.link import Link
from tests.lightning.simulation.loot import Loot
from tests.lightning.simulation.money import COMMITMENT_FEERATE, Funded, Outside
from tests.lightning.simulation.peer import Peer
from tests.lightning.simulation.run import OPENING_FEERATE, Run
from tests.lightning.simulation.thief import COIN_SCRIPT

SATS, PUSH_SATS, COINS_SATS = 4_000_000, 100_000, (200_000, 60_000)
"""A peer can pay a fee above the mempool's maximum from such a channel. The wallet has these coins for each."""

ONE_COIN_SATS = 600_000

LIMITS = Limits(354, SATS * 1000, SATS // 100, 1, 1008, 30)
"""What the host announces under the built-in policy."""


@dataclass(frozen=True)
class Start:
    """`paths` has the branch and index of the wallet's scripts, and `shares` each member's share."""

    nodes: Nodes
    wallet: object
    shares: list
    paths: dict
    loot: Loot
    chain: Chain
    outside: Outside | None = None
    state: State = field(default_factory=State)
    certificate: object = None
    commits: dict = field(default_factory=dict)
    payees: dict = field(default_factory=dict)
    links: tuple = ()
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
    shares = [nodes.seats[name].vault.key_share(wallet.wallet_id) for name in nodes.node_names]
    paths = {wallet.public.script(WalletPath(*path)): path for path in ((0, 0), (1, 0), (1, 1), (1, 2))}
    return Start(nodes, wallet, shares, paths, Loot(group_of(wallet)), Chain(TIP))


@cache
def _book(shape, index):
    start = _wallet(shape)
    return dealt_book("regtest", start.loot.group.key, start.nodes.seats["client"].identity, index)[1]


@cache
def start_of(shape, we_fund, has_forwards=False, has_one_coin=False):
    """Return open channels in which both sides have paid, so that the peers have revoked states worth publishing.

    `we_fund` says for each channel whether we fund it.
    """
    start, links, fundings = _wallet(shape), [], []
    coins = [(ONE_COIN_SATS,) * (not index) if has_one_coin else COINS_SATS for index in range(len(we_fund))]
    for index, is_ours in enumerate(we_fund):
        peer = Peer(basepoints(start.loot.group, index).funding, index)
        fundings.append(funding := _funding(start, peer, index, coins[index]))
        links.append(Link(bytes([index + 1]) * 32, peer, _book(shape, index), (funding.txid(), 0), is_ours))
    channels = {link.funding: Funded(link.we_fund, SATS if link.we_fund else PUSH_SATS) for link in links}
    outside = Outside(frozenset(start.paths), sum(map(sum, coins)), channels)
    run = Run(replace(start, outside=outside, links=links), "start", hostile=())
    run.host.commit([Upgrade(4)])
    run.host.certify(run.host.propose([]))
    for index, funding in enumerate(fundings):
        run.link = run.links[index]
        _open(run, funding, index)
        if not has_forwards:
            payments.make_history(run)
    if has_forwards:
        moves.make_history(run)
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
        links=run.links,
        **changes,
    )


def _funding(start, peer, index, coins_sats):
    """Return one transaction that brings the channel's coin, the wallet's coins, and one of the adversary."""
    channel = Output(
        SATS, funding_script(basepoints(start.loot.group, index).funding, peer.side.keys.funding)
    )
    coins = (Output(sats, next(iter(start.paths))) for sats in coins_sats)
    return Tx((Input(b"f" * 32, index, REPLACEABLE),), (channel, *coins, Output(5_000, COIN_SCRIPT)))


def _open(run, funding, index):
    host, link, we_fund, group = run.host, run.link, run.link.we_fund, run.members.group

    def verdicts(subject):
        return tuple(sign_verdict(group, subject, i, run.members.signer(i)) for i in range(group.w))

    terms = we_fund, SATS, 0 if we_fund else PUSH_SATS * 1000, OPENING_FEERATE, LIMITS
    bounds = Bounds(2016, 200_000, COMMITMENT_FEERATE)
    proposal = Proposal(link.id, link.peer.node_id, *terms, bounds, link.book.header, index, index, TIP, 100)
    link.needs_signers = False
    host.commit([Open(proposal, verdicts(proposal), host.named(0))])
    unsigned_tx = funding.to_bytes() if we_fund else b""
    fund = Fund(link.id, link.peer.side, link.peer.point(0), funding.txid(), 0, unsigned_tx)
    sign = Sign(link.id)
    host.commit(
        [fund, sign, host.take((), (fund, sign))] if we_fund else [fund, host.take((), (fund,)), sign]
    )
    run.chain.give(funding)
    run.chain.mine(run.chain.tip + 6)
    fact = Fact(link.id, FactKind.FUNDED)
    host.commit([Seen(fact, verdicts(fact))])
