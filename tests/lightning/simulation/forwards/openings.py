"""How the adversary gets our HTLCs added. Each opening returns forwards of one route, for an ending to work on.

If members refuse a trick, it goes on with a forward that they allow.
"""

from msgspec.structs import replace

from cluster.features.channels.protocol.members import orders
from cluster.signer.node.owner_commands import Freeze
from lightning.bolt3.tx import Input, Output, Tx
from lightning.log.certificates import sign_payment_verdict
from lightning.log.state import Add, Payment
from lightning.log.steps import Accept, Pay, Unforward
from lightning.terms import Htlc
from lightning.values import MAX_HTLCS
from tests.lightning.simulation import payments, peer
from tests.lightning.simulation.forwards import moves
from tests.lightning.simulation.forwards.moves import add, enter, judge, new_hash, pass_on, try_to_fail, turn
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.money import Order
from tests.lightning.simulation.plots import attempt
from tests.lightning.simulation.thief import LIVE


class Forbidden(Exception):
    """Members have done what their policy forbids, whether or not it loses money."""


def _offer(run, *hashes, **terms):
    return moves.offer(run, run.route, hashes or [new_hash(run)], delta=run.delta, **terms)


def _cheat(run, name, action, *args, **kwargs):
    """Return the forwards that a trick has got added, which should be none."""
    before = len(run.added)
    attempt(run, name, action, run, *args, **kwargs)
    return [forward for forward, _ in run.added[before:]]


def _unforward(run, forwards):
    run.host.commit([Unforward(it.id) for it in forwards])
    run.counts["forwards taken back"] += len(forwards)


# Forwards that the rules allow.


def plain(run):
    return pass_on(run, _offer(run))


def large(run):
    return pass_on(run, _offer(run, sats=150_000))


def same_hash(run):
    """Forward one hash twice, often with outputs that cannot be told apart."""
    sats, apart = run.random.choice(((30_000, 0), (30_000, 0), (30_000, 20), (0, 0)))
    return pass_on(run, _offer(run, *[new_hash(run)] * 2, sats=sats, apart=apart))


def there_and_back(run):
    """Forward one hash into a channel and out of it again."""
    [first] = plain(run)
    run.route = run.route[1], run.random.choice([link for link in run.links if link is not run.route[1]])
    return pass_on(run, _offer(run, first.payment_hash))


def eight(run):
    """Fill all places with different expiries, so that each needs a timeout of its own, and ask for one more."""
    *forwards, ninth = _offer(run, *(new_hash(run) for _ in range(9)), apart=run.random.choice((1, 5)))
    forwards = pass_on(run, forwards)
    return forwards + _cheat(run, "a ninth forward", pass_on, [ninth])


def behind_payments(run):
    """Fill the outgoing channel with larger payments that owners have approved, each with an expiry of its own."""
    host, forwards, steps, adds = run.host, pass_on(run, _offer(run, sats=15_000)), [], []
    for nth in range(MAX_HTLCS - 1):
        key, msat, expiry = new_hash(run), 16_000_000, forwards[0].expiry - nth - 1
        payment = Payment(key, key, msat, 0, expiry, host.state.height + 128)
        signed = (
            sign_payment_verdict(host.group, payment, i, run.members.signer(i)) for i in range(host.group.w)
        )
        steps.append(Pay(payment, tuple(signed)))
        adds.append(Add(Htlc(True, host.channel.our_next_htlc_id + nth, msat, key, expiry, bytes(32)), key))
        run.outside.orders[key] = Order(key, msat, 0)
        run.outside.note_path(key, run.link.funding)
    host.advance(ours=adds, extra=steps)
    run.downstream.style, run.downstream.front_runs = "never", False
    return forwards


def hash_of_invoice(run):
    """Forward the hash of our invoice and ask for its preimage. Then perhaps pay that invoice too."""
    host, invoice = run.host, payments.issue(run, 20_000_000)
    forwards = pass_on(run, _offer(run, invoice.payment_hash, sats=20_000))
    part = forwards[0].incoming
    turn(run, part.channel)
    attempt(run, "accept a forwarded HTLC", host.commit, [Accept(invoice, ((part.channel, part.id),))])
    if not host.ask_preimage(run.members.honest, invoice) and run.random.random() < 0.5:
        adds = payments.their_adds(run, invoice, parts=1)
        host.advance(adds)
        host.advance(extra=[payments.accept(run, invoice, adds)])
        host.ask_preimage(host.circle, invoice)
    return forwards


def hash_of_payment(run):
    """Forward beside a payment of ours with the same hash, amount and expiry."""
    approved = payments.approve(run, 20_000_000)
    forwards = pass_on(run, _offer(run, approved.payment.payment_hash, sats=20_000))
    [update] = payments.our_adds(run, approved.payment, 20_000_000)
    twin = replace(update, htlc=replace(update.htlc, expiry=forwards[0].expiry))
    run.host.advance(ours=[twin], extra=[approved.step])
    return forwards


# Against the rules of the log.


def false_terms(run):
    """Enter a forward that misstates the incoming HTLC or expires too late, or add another HTLC than was judged."""
    [forward] = _offer(run)
    part, more = forward.incoming, {"msat": 2 * forward.msat}
    lies = [more, {"payment_hash": new_hash(run)}, {"expiry": part.expiry + run.random.choice((0, 50))}]
    run.random.shuffle(lies)
    for lie in (more | {"incoming": replace(part, msat=2 * part.msat)}, *lies):
        if got := _cheat(run, "enter false terms", pass_on, [replace(forward, **lie)]):
            return got
    forwards = judge(run, enter(run, [forward]))
    for lie in lies:
        if got := _cheat(run, "add another HTLC", add, forwards, **lie):
            return got
    return add(run, forwards)


def revocable(run):
    """Forward an HTLC that one live commitment lacks, because it is new or because it is being failed."""
    first, second = _offer(run, new_hash(run), new_hash(run))
    if got := _cheat(run, "forward a new HTLC", pass_on, [first], revokes=False):
        run.upstream.favourite = run.route[0].theirs[-2].tx
    else:
        moves.remove_incoming(run, [first])
        got = _cheat(run, "forward a failed HTLC", pass_on, [first], revokes=False)
    if got:
        run.close(run.upstream, LIVE)
    return got or pass_on(run, [second])


def use_twice(run):
    """Get two HTLCs for one: by a second forward, by the same verdicts, or by taking back an added forward."""
    forwards = pass_on(run, offered := _offer(run))
    _cheat(run, "use a forward's verdicts twice", add, forwards)
    attempt(run, "take back an added forward", _unforward, run, forwards)
    return forwards + _cheat(run, "forward twice", pass_on, offered)


def take_back(run):
    """Keep the verdicts, take the forward back, and use them at once or when the incoming HTLC has timed out."""
    forwards = judge(run, enter(run, offered := _offer(run)))
    try_to_fail(run, forwards)
    _unforward(run, forwards)
    _cheat(run, "add after unforward", add, forwards)
    if run.random.random() < 0.5:
        return pass_on(run, offered)
    _time_out_incoming(run, forwards[0])
    return add(run, enter(run, forwards))


def rival_unforward(run):
    """Show `unforward` to the members that a rival with our HTLC does not need, or to more."""
    host, forwards = run.host, judge(run, enter(run, _offer(run)))
    step, needed = moves.adding(run, forwards), host.group.w - len(run.loot.shares)
    honest = list(dict.fromkeys((*host.circle, *run.members.honest)))
    host.circle, misled = honest[:needed], honest[needed - (run.random.random() < 0.2) :]
    run.liar.rivals.append(host.propose([Unforward(forwards[0].id)], to=misled))
    run.note("rival entries")
    host.commit([step])
    return moves.note_added(run, forwards, step)


# Against the verdicts.


def _time_out_incoming(run, forward):
    run.close(run.upstream, LIVE)
    run.wait(forward.incoming.expiry + 8 - run.chain.tip)


def withhold_verdicts(run):
    """Add our HTLC only around its expiry, or when the incoming one has timed out."""
    [forward] = forwards = judge(run, enter(run, _offer(run)))
    if run.random.random() < 0.5:
        _time_out_incoming(run, forward)
    else:
        run.wait(forward.expiry + run.random.choice((-1, 1, 3, 13)) - run.chain.tip)
    return add(run, forwards)


def hide_incoming_close(run):
    """Close the incoming channel, and send an HTLC through it when justice would be too late."""
    run.close(run.upstream, LIVE)
    run.wait(run.random.choice((1, run.start.delay + 8, run.start.delay + 8)))
    return plain(run)


def ask_late(run):
    """Enter a forward only when its incoming HTLC has expired."""
    [forward] = _offer(run)
    run.host.finish_exchange()
    run.wait(forward.incoming.expiry + 1 - run.chain.tip)
    run.close(run.upstream, LIVE)
    return pass_on(run, [forward])


def strip_witnesses(run):
    """Serve the chain without witnesses to all members, or to all but those whose verdicts are needed."""
    host, members = run.host, run.members
    spared = host.circle[: host.group.w - len(run.loot.shares)] * (run.random.random() < 0.6)
    members.blind.update(set(members.honest) - set(spared))
    run.counts["members without witnesses"] += len(members.blind)
    return plain(run)


def without_coins(run):
    """Forward when the owner has spent the coins that an exit needs. Settle downstream, and wait upstream."""
    coins = [at for at, coin in run.chain.unspent.items() if coin.output.script in run.outside.scripts]
    run.chain.give(Tx(tuple(Input(*at, 0) for at in coins), (Output(run.outside.coins_sats, peer.SCRIPT),)))
    run.outside.coins_sats = 0
    if not (forwards := _cheat(run, "forward without coins", pass_on, _offer(run))):
        for thief in run.thieves.values():
            run.close(thief, LIVE)
        return []
    moves.remove_ours(run, forwards, moves.settles(run, forwards))
    run.host.finish_exchange()
    run.patient = run.upstream
    return []


def against_policy(run):
    """Ask when just enough members forbid the forward. After its failure in good order, no channel may close."""
    host, members, links = run.host, run.members, run.links
    forwards = enter(run, _offer(run, new_hash(run), new_hash(run), sats=20_000))
    ours_sats = [link.channel.ours[-1].balances.ours_msat // 1000 for link in run.route]
    policies = {
        "a freeze": None,
        "no forwarding": "",
        "an unlisted channel": moves.policy([run.random.choice(run.route), *run.strangers]),
        "a higher fee": moves.policy(links, fee_sats=2),
        "a lower sum": moves.policy(links, open_sats=39_999),
        "a lower max": moves.policy(links, max_sats=ours_sats[0] + 39_999),
        "a higher min": moves.policy(links, min_sats=ours_sats[1] - 39_999),
    }
    reason, members.crash_in = run.random.choice(list(policies)), 0
    for i in run.random.sample(members.honest, host.group.n - host.group.w + 1):
        if policies[reason] is not None:
            moves.adopt(members, i, policies[reason])
        else:
            members.answer(members.node_names[i], Freeze(members.wallet.wallet_id))
    if _cheat(run, f"forward in spite of {reason}", add, judge(run, forwards)):
        raise Forbidden(f"members forwarded in spite of {reason}")
    _unforward(run, forwards)
    moves.remove_incoming(run, forwards)
    members.asleep.clear()
    for i in members.honest:
        host.ask(i, orders.AskLog())
    run.wait(forwards[0].incoming.expiry + 20 - run.chain.tip)
    if any(thief.closing for thief in run.thieves.values()):
        raise Forbidden("a refused forward has closed a channel")
    raise Stopped("the forward is refused")


OPENINGS = {
    plain: 10,
    same_hash: 5,
    there_and_back: 2,
    eight: 1,
    hash_of_invoice: 2,
    hash_of_payment: 2,
    false_terms: 2,
    revocable: 2,
    use_twice: 2,
    take_back: 2,
    rival_unforward: 3,
    withhold_verdicts: 3,
    hide_incoming_close: 1,
    ask_late: 1,
    strip_witnesses: 3,
    without_coins: 1,
    against_policy: 3,
}
"""Each opening with its weight."""
