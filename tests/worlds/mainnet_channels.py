"""A cluster in memory with a channel wallet on mainnet, under the built-in policy. Its blocks are simulated."""

from worlds.channel_addresses import Addressed
from worlds.channel_hosts import Hosts
from worlds.channel_log import OUR_LIMITS
from worlds.channel_members import Nodes, made
from worlds.channels import SATS, Chain, book_file
from worlds.nested import fresh

from cluster.features.channels.protocol.members.orders import AskVerdict, Refused
from cluster.signer.judge.profiles import Texts
from lightning.book import MIN_BITS, BookHeader, dealer_message
from lightning.log.certificates import check_verdicts
from lightning.log.state import Proposal
from lightning.values import Refusal

TIP = 985_000
"""About the height of mainnet on the worlds' date."""

DEALERS = '"client": 0.5btc'


class MainnetNodes(Nodes):
    """`coord-client` and `spare-client` are on the devices of the two coordinators."""

    network, clients = "mainnet", ("client", "coord-client", "spare-client")


class MainnetCluster(Hosts, Addressed, MainnetNodes):
    def __init__(self, t=2, n=3, **options):
        chain = Chain()
        chain.tip = TIP
        super().__init__(t, n, chain=chain, **options)

    def _made(self, t, n):
        return made(t, n, MainnetNodes)

    def edit_policy(self, old, new, *names):
        """Edit the wallet's policy at these members or all, without the delay of a looser one."""
        wallet_id, now_ms = self.wallet.wallet_id, self.now.wall_ms
        for name in names or self.node_names:
            profiles = self.node(name).policies.profiles
            text = profiles.in_force(wallet_id).text
            assert old in text
            entry = profiles.entry_of(
                Texts(text.replace(old, new)), wallet_id, at_ms=now_ms, policy_ms=now_ms
            )
            self._visit(name, lambda turn, entry=entry: turn.store(entry, wallet_id))
        return self

    def cap(self, sats=2 * SATS):
        return self.edit_policy("  max:", f"  total: {sats}sat\n  max:")

    def trust_all_dealers(self):
        return self.edit_policy(DEALERS, f"{DEALERS}, coord-client: 1btc, spare-client: 1btc")

    def linked(self, **settings):
        """Let two members listen, and wait until all know that."""
        self.configure("node0", "node1", **settings)
        self.wait(lambda: all(self.standing(name).can_do_without_host for name in self.node_names))
        return self

    def give_book(self, dealer):
        book = book_file(self.group.key, 0, self.network, dealer)[1]
        self.books[book.header.id] = book
        return book.header

    def offer(self, sats=SATS, dealer="client"):
        """Return the proposal of a channel that the peer funds, as a hostile host could make it up."""
        identity, book_id, root = self.seats[dealer].identity, fresh(), fresh()
        signature = identity.sign(dealer_message(self.network, self.group.key, book_id, MIN_BITS, root))
        book, bounds = (
            BookHeader(book_id, MIN_BITS, root, identity.public, signature),
            self.member("node0").judging.wishes().bounds,
        )
        index = sum(len(self.member(name).judging.decisions.approved) for name in self.node_names)
        terms = False, sats, 0, 2_500, OUR_LIMITS, bounds, book, index, 0, self.blocks.tip, 1_000
        return Proposal(fresh(), self.peer.node_id, *terms)

    def verdict(self, name, proposal):
        """Return a member's verdict for the present host, or raise its refusal."""
        if isinstance(reply := self.order_of(self.host, name, AskVerdict(proposal, None)), Refused):
            raise Refusal(reply.tag, reply.reason)
        return reply.verdict

    def get_approved(self, proposal, *names):
        """Collect enough verdicts from these members or all, or raise the first refusal."""
        check_verdicts(
            self.group, proposal, [self.verdict(name, proposal) for name in names or self.node_names]
        )
