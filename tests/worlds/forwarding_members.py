"""Real members that judge forwards between two channels, in each of which we have 200,000 sat. The test is the host."""

from msgspec.structs import replace
from worlds import channel_members
from worlds.books import dealt_book
from worlds.channel_members import TIP
from worlds.forwarding_log import Forwards
from worlds.paying_members import Payers, policy
from worlds.spends import STRANGER

from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.protocol.messages.kinds import Request
from cluster.protocol.requests.subject import describe
from cluster.signer.judge.chain_report import WalletOnChain
from lightning.bolt3.commitment import funding_output
from lightning.log import sessions
from lightning.sightings import Closing, Funding, Sight, Trace, watch_of
from policy.judging.facts import CoinFacts
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt

CHANNEL_SATS, FORWARD_SATS = 170_218, 5_225
"""What the default fee rate for exits keeps for a channel, and for each forward."""

OFF = policy("{name: all, when: {pays_only: anyone}, then: approve}")


class Forwarders(Forwards, channel_members.World):
    adopt = Payers.adopt

    def __init__(self, t=2, n=3, **limits):
        super().__init__(t, n)
        self.wallet_id = self.wallet.wallet_id
        self.open_both()
        self.allow(**limits)
        self.see()

    def propose(self, book=0, **changes):
        self._book = dealt_book("regtest", self.group.key, self.nodes.seats["client"].identity, book)[1]
        return super().propose(**changes)

    def allow(self, least=0, most=1_000_000, open_sats=500_000, fee=1, more=""):
        ids = (link[0].channel.hex() for link in (self.upstream, self.downstream))
        ranges = ", ".join(f'"{key}": {{min: {least}sat, max: {most}sat}}' for key in ids)
        rule = f"forward: {{channels: {{{ranges}}}, open: {open_sats}sat, fee: {fee}sat, fee_share: 0.1%}}"
        self.set_policy(OFF.replace("max: 0.1btc", f"max: 0.1btc, {rule}") + more)

    def set_policy(self, text):
        for member in self.members:
            self.adopt(member, text)

    def command(self, command):
        for member in self.members:
            self.nodes.answer(member.name, command)

    def see(self, tip=TIP, coins=(1_000_000,), *, closed=(), witnesses=True, **changes):
        """Give every member a fresh view, in which our commitments of the links `closed` are ten blocks deep."""
        self.coins = {OutPoint(bytes([1 + i]) * 32, 0): (b"", sats) for i, sats in enumerate(coins)}
        wallet = WalletOnChain(sum(coins), dict.fromkeys(self.coins, CoinFacts(1, 0)), outputs=self.coins)
        traces = {}
        for channel in self.state.channels:
            trace = Trace(watch_of(self.group, channel), Funding(80, funding_output(channel.terms), False))
            if channel.proposal in (link[0] for link in closed):
                trace = replace(
                    trace, closing=Closing(91, sessions.our_commitment(channel, channel.ours[-1]).tx)
                )
            traces[channel.id] = replace(trace, **changes)
        for member in self.members:
            member.member.claiming.see(Sight(tip, 253, traces, checks_witnesses=witnesses), self.nodes.now)
            self.nodes.see_chain(member.name, {self.wallet_id: wallet})

    def tag(self, forward, index=0):
        return self.members[index].refusal(AskForward(forward.id))

    def judged(self, forward):
        """Return every member's verdict, or raise the first refusal."""
        return tuple(member.ask(AskForward(forward.id)).verdict for member in self.members)

    def sending(self, forward, verdicts):
        """Return the `sign` that adds a forward with these verdicts."""
        return replace(self.signing(self.adding(forward)), verdicts=(verdicts,))

    def may_spend_last_coin(self):
        point, (_, sats) = [*self.coins.items()][-1]
        coins, payments = [Coin(point, sats, WalletPath(0, 0))], [Payment(STRANGER, 10_000)]
        psbt = build_psbt(
            self.wallet.public, coins=coins, payments=payments, fee_sats=500, change=WalletPath(1, 0)
        )
        subject = describe(
            self.wallet, Request(psbt, "", bytes(32)), self.nodes.seats["client"].identity.public
        )
        return not self.members[0].member.judging.gate.check(subject).reasons
