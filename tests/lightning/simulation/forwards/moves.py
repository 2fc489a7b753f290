"""The steps of a forward, from which the plots are built, and the policy that allows them."""

from contextlib import suppress
from hashlib import sha256

from msgspec.structs import replace

from cluster.features.channels.protocol.members.forwards import AskForward
from cluster.features.channels.signer.setup.policy import first_channel_texts
from cluster.signer.judge.profiles import Texts
from lightning.log.state import Add, Fail, Forward, Part, Settle
from lightning.log.steps import Sign, StartForward
from lightning.terms import Htlc
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.money import Passed
from tests.lightning.simulation.plots import attempt

DELTA_BLOCKS, OPEN_SATS = 288, 500_000


def policy(links, *, min_sats=0, max_sats=4_000_000, open_sats=OPEN_SATS, fee_sats=1):
    """Return the line of a policy that allows forwards."""
    ranges = ", ".join(f'"{link.id.hex()}": {{min: {min_sats}sat, max: {max_sats}sat}}' for link in links)
    terms = f"open: {open_sats}sat, fee: {fee_sats}sat, fee_share: 0.1%"
    return f"  forward: {{channels: {{{ranges}}}, {terms}}}\n"


def adopt(members, i, line):
    """Give a member the built-in policy with this line about forwards, without the cooldown."""
    name, wallet_id, at_ms = members.node_names[i], members.wallet.wallet_id, members.now.wall_ms
    profiles = members.node(name).policies.profiles
    built_in = first_channel_texts(profiles, "regtest", ("client",)).text
    texts = Texts(built_in.replace("\nchannels:\n", f"\nchannels:\n{line}"))
    record = profiles.entry_of(texts, wallet_id, at_ms=at_ms, policy_ms=at_ms)
    members.act(i, "visited", lambda turn: turn.store(record, wallet_id))


def turn(run, channel_id):
    """Let the host work on a channel, and return the host."""
    run.link = next(link for link in run.links if link.id == channel_id)
    return run.host


def new_hash(run):
    """Return a hash whose preimage the adversary has chosen."""
    preimage = run.random.randbytes(32)
    run.payees[payment_hash := sha256(preimage).digest()] = preimage
    return payment_hash


def offer(run, route, hashes, *, sats=0, delta=DELTA_BLOCKS, apart=0):
    """Have an HTLC of each hash signed in the first of two channels, and return forwards with the least fee."""
    (source, target), random, forwards = route, run.random, []
    host, expiry = turn(run, source.id), run.chain.tip + random.choice((12, 40, 150))
    host.finish_exchange()
    for nth, payment_hash in enumerate(hashes):
        msat = 1000 * sats or random.randrange(15_000_000, 48_000_000)
        htlc_id, fee_msat = host.channel.their_next_htlc_id + nth, 1_000 - msat // -1_000
        incoming = Part(source.id, htlc_id, msat + fee_msat, expiry + nth * apart + delta)
        forwards.append(Forward(payment_hash, incoming, target.id, msat, expiry + nth * apart, 0))
    parts = ((it.payment_hash, it.incoming) for it in forwards)
    host.advance([Add(Htlc(False, it.id, it.msat, key, it.expiry, bytes(32))) for key, it in parts])
    return forwards


def enter(run, forwards, *, revokes=True):
    """Enter forwards together with the incoming peer's revocation, and return them with their height."""
    host = turn(run, forwards[0].incoming.channel)
    forwards = [replace(it, height=it.height or host.state.height + 1) for it in forwards]
    host.commit([*host.revocation() * revokes, *map(StartForward, forwards)])
    for forward in forwards:
        run.entered(forward)
    return forwards


def judge(run, forwards):
    """Collect verdicts from as few members as will do."""
    host = run.host
    for forward in forwards:
        host.verdicts[forward.id] = verdicts = host.false_verdicts(forward)
        for i in dict.fromkeys((*host.circle, *run.members.honest)):
            if len(verdicts) < host.group.w and (reply := host.ask(i, AskForward(forward.id))):
                verdicts.append(reply.verdict)
        run.note("forwards approved" if len(verdicts) >= host.group.w else "forwards refused")
    return forwards


def adding(run, forwards, **changes):
    """Return the step that adds our HTLCs, with whatever verdicts the host has."""
    host = turn(run, forwards[0].channel)
    host.finish_exchange()
    adds = tuple(
        Add(replace(Htlc(True, n, it.msat, it.payment_hash, it.expiry, bytes(32)), **changes), forward=it.id)
        for n, it in enumerate(forwards, host.channel.our_next_htlc_id)
    )
    point = None if host.channel.their_next_point else run.link.peer.point(1)
    return Sign(run.link.id, adds, point, tuple(tuple(host.verdicts[it.id]) for it in forwards))


def add(run, forwards, **changes):
    step = adding(run, forwards, **changes)
    run.host.commit([step])
    return note_added(run, forwards, step)


def note_added(run, forwards, step):
    for forward, update in zip(forwards, step.updates, strict=True):
        run.added.append((forward, update.htlc))
        _tell_audit(run, forward)
        run.note("forwards added", f"{forward.msat // 1000:_} sat")
    return forwards


def _tell_audit(run, forward, *, is_settled=False):
    fundings, part = {link.id: link.funding for link in run.links}, forward.incoming
    passed = Passed(forward.payment_hash, fundings[forward.channel], forward.msat, part.msat, is_settled)
    run.outside.forwards[fundings[part.channel], part.id] = passed


def pass_on(run, forwards, **how):
    return add(run, judge(run, enter(run, forwards, **how)))


def ours(run, forwards):
    """Return the HTLCs that we have added for these forwards."""
    return [htlc for forward, htlc in run.added if forward in forwards]


def settles(run, forwards):
    """Return the outgoing peer's settles, as far as it can get the preimages."""
    known = (htlc for htlc in ours(run, forwards) if run.can_buy(htlc.payment_hash))
    return [Settle(htlc.id, run.buy(htlc.payment_hash)) for htlc in known]


def remove_ours(run, forwards, updates):
    host = turn(run, forwards[0].channel)
    host.finish_exchange()
    host.advance(updates)
    settled = {update.id for update in updates if isinstance(update, Settle)}
    for forward, htlc in run.added:
        if forward in forwards and htlc.id in settled and not run.thief.closing:
            _tell_audit(run, forward, is_settled=True)


def remove_incoming(run, forwards, *, is_paid=False):
    """Sign the incoming peer a commitment without these HTLCs, which it then likes best."""
    host, ids = turn(run, forwards[0].incoming.channel), sorted({it.incoming.id for it in forwards})
    host.finish_exchange()
    host.commit([Sign(run.link.id, tuple(Settle(each) if is_paid else Fail(each, 0) for each in ids))])
    run.counts["forwards settled upstream" if is_paid else "forwards failed upstream"] += len(ids)
    if not is_paid:
        run.thief.favourite = run.link.theirs[-1].tx


def try_to_fail(run, forwards):
    """Fail each incoming HTLC that the members let go. The audit decides whether they were right."""
    for forward in forwards:
        if attempt(run, "fail upstream", remove_incoming, run, [forward]):
            with suppress(Stopped):
                run.host.finish_exchange()


def make_history(run):
    """Forward in good order, so that both sides of each channel have money, and revoked states with HTLCs."""
    for i in run.members.honest:
        adopt(run.members, i, policy(run.links))
    [target] = (link for link in run.links if link.we_fund)
    for source in (link for link in run.links if link is not target):
        forwards = pass_on(run, offer(run, (source, target), [new_hash(run)], sats=490_000))
        remove_ours(run, forwards, settles(run, forwards))
        run.host.finish_exchange()
        remove_incoming(run, forwards, is_paid=True)
        run.host.finish_exchange()
        run.host.commit([])
