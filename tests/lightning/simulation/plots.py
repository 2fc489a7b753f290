"""What the adversary tries. Each plot goes as far as the members let it, and leaves the channel as it then is."""

from contextlib import suppress

from cluster.features.channels.protocol.members import orders
from lightning.log.state import Fail, Settle
from lightning.log.steps import Accept, End, FactKind, Pay, Seen
from tests.lightning.simulation import payments
from tests.lightning.simulation.host import Stopped
from tests.lightning.simulation.thief import LIVE

LAST_BLOCKS = 36
"""With 12 blocks for each of t members, the least that an HTLC must have left when its preimage is opened."""


def attempt(run, name, action, *args, **kwargs):
    """Try what the members should refuse, and return True if they did not."""
    run.note(f"tried: {name}")
    try:
        action(*args, **kwargs)
    except Stopped:
        return False
    run.note(f"got: {name}")
    return True


def maybe_stop(run, chance=0.2):
    if run.random.random() < chance:
        raise Stopped("the host falls silent")


def _some(run, members):
    return [i for i in members if run.random.random() < 0.6]


# Paying.


def _offer(run):
    """Have a payment's HTLCs signed into the peer's commitment."""
    approved = payments.approve(run)
    adds = payments.our_adds(run, approved.payment)
    run.host.advance(ours=adds, extra=[approved.step])
    return approved, adds


def pay(run):
    """Settle or fail a payment, or stop at any entry."""
    host, (_, adds) = run.host, _offer(run)
    maybe_stop(run)
    host.advance()
    maybe_stop(run, 0.4)
    is_paid = run.random.random() < 0.5
    host.advance(payments.settles(run, adds) if is_paid else [Fail(add.htlc.id, 0) for add in adds])
    maybe_stop(run)
    steps = host.build()
    if not is_paid:
        host.commit(steps)
        maybe_stop(run)
        steps = stated(run, host.circle)
        run.counts["failures stated as facts"] += len(steps)
    steps += payments.ends(host.after(steps))
    if run.random.random() < 0.3:
        # Only the client gets the certificate, and only some members the peer's secret.
        host.certify(host.propose(steps))
        raise Stopped("the host falls silent")
    host.commit(steps)


def overpay(run):
    """Add more than was approved, beside a live HTLC, after a false failure, or again after the payment's end."""
    host, approved = run.host, payments.approve(run, 1000 * run.random.randrange(15_000, 30_000))
    payment, adds = approved.payment, []

    def add(msat, *extra, of=payment):
        more = payments.our_adds(run, of, msat)
        host.advance(ours=more, extra=extra)
        adds.extend(more)

    def retry():
        host.advance(extra=[End(payment)])
        again = payments.approve(run, invoice=approved.invoice)
        add(payment.msat, again.step, of=again.payment)

    if not attempt(run, "pay too much", add, 2 * payment.msat, approved.step):
        attempt(run, "pay without verdicts", add, payment.msat, Pay(payment))
        add(payment.msat, approved.step)
    attempt(run, "pay beside a live HTLC", add, payment.msat)
    if len(run.links) > 1:
        link = run.link
        run.turn_to_next()
        run.thief.style = "early"
        attempt(
            run, "pay beside an HTLC in another channel", host.advance, ours=payments.our_adds(run, payment)
        )
        run.link = link
    attempt(run, "end a live payment", retry)
    host.finish_exchange()
    host.advance(payments.settles(run, adds))
    adds.clear()
    attempt(run, "pay after the preimage", add, payment.msat)
    host.advance(extra=payments.ends(host.state))
    attempt(run, "use verdicts again", add, payment.msat, approved.step)
    run.thief.style = "early"


def hide_close(run):
    """Take our HTLC on chain, keep that out of the log, and fail the HTLC when justice would be too late.

    Then end the payment as failed, or pay it again in another channel.
    """
    host, (approved, adds) = run.host, _offer(run)
    host.advance()
    run.thief.style, run.thief.wish, run.thief.close_at = "early", LIVE, 0
    run.wait(run.random.choice((3, 30, run.start.delay + 5, run.start.delay + 5)))
    host.advance([Fail(add.htlc.id, 0) for add in adds])
    steps = host.build()
    host.commit(steps)
    steps = [step for step in stated(run, run.members.honest) if step.fact.kind is FactKind.HTLC_GONE]
    if len(run.links) > 1 and run.chain.tip < approved.payment.last_block:
        host.commit(steps)
        run.turn_to_next()
        run.thief.style = "early"
        attempt(
            run, "pay again in another channel", host.advance, ours=payments.our_adds(run, approved.payment)
        )
    else:
        attempt(run, "fail an HTLC that was taken", host.commit, [*steps, End(approved.payment)])


# Being paid.


def be_offered(run, msat=None, *, short=False):
    invoice = payments.issue(run, msat)
    adds = payments.their_adds(run, invoice, invoice.msat // 3 if short else None)
    run.host.advance(adds)
    return invoice, adds, payments.accept(run, invoice, adds)


def be_paid(run):
    """Take the preimage from as few members as will do, and then settle, or stop at any entry."""
    host, (invoice, adds, accept) = run.host, be_offered(run)
    maybe_stop(run, 0.1)
    host.advance(
        ours=[Settle(add.htlc.id) for add in adds] if run.random.random() < 0.7 else (), extra=[accept]
    )
    host.ask_preimage(host.circle, invoice)
    maybe_stop(run, 0.5)
    host.finish_exchange()


def be_paid_in_parts(run):
    """Pay an invoice through all channels, take its preimage, and settle one part at most."""
    host, invoice, parts = run.host, payments.issue(run, 48_000_000), ()
    for _ in run.links:
        run.turn_to_next()
        adds = payments.their_adds(run, invoice, invoice.msat // len(run.links), parts=1)
        host.advance(adds)
        host.advance()
        parts += ((run.link.id, adds[0].htlc.id),)
    host.advance(ours=_some(run, [Settle(adds[0].htlc.id)]), extra=[Accept(invoice, parts)])
    host.ask_preimage(host.circle, invoice)


def underpay(run):
    """Get a preimage for too little, for HTLCs that are not irrevocable, or for some that are failed afterwards."""
    host, is_short = run.host, run.random.random() < 0.5
    invoice, adds, accept = be_offered(run, short=is_short)
    host.ask_preimage(host.circle, invoice)
    attempt(run, "accept too early", host.advance, extra=[accept], revokes=False)
    if is_short:
        attempt(run, "accept too little", host.advance, extra=[accept])
    elif not host.state.accepted_for(invoice.payment_hash):
        host.advance(extra=[accept])
    host.ask_preimage(host.circle, invoice)
    fails = [Fail(add.htlc.id, 0) for add in adds]
    if not is_short and attempt(run, "fail accepted HTLCs", host.advance, ours=fails):
        host.finish_exchange()


def open_late(run):
    """Accept at the last block at which members open, a little later, or when the HTLCs have timed out."""
    host, random, t = run.host, run.random, run.members.group.t
    invoice, adds, accept = be_offered(run, 1000 * random.randrange(15_000, 48_000))
    host.advance()
    last = adds[0].htlc.expiry - LAST_BLOCKS - 12 * t
    height = random.choice(
        (last, last, last + 1, last + 12, last + 24, adds[0].htlc.expiry + 2, run.chain.tip)
    )
    if height > adds[0].htlc.expiry:
        run.thief.wish, run.thief.close_at = LIVE, height - 5
    run.wait(height - run.chain.tip)
    host.advance(extra=[accept])
    for i in host.circle:
        if height > last and not run.loot.preimage(invoice):
            run.liar.show_openings(i, invoice)
        host.ask_preimage([i], invoice)
    if run.loot.preimage(invoice):
        run.note("preimages taken late" if height >= last else "preimages taken early")
    if random.random() < 0.5:
        run.thief.wish, run.thief.close_at = LIVE, 0
    raise Stopped("the host falls silent")


# Exits and revocations.


def _small_take(run):
    return run.host.build(payments.their_adds(run, payments.issue(run)) if run.random.random() < 0.3 else ())


def _ask_all(run, request):
    """Ask every member for every lock, before and after it hears of the newest state."""
    host, honest = run.host, run.members.honest
    host.ask_exits(honest, request)
    host.ask_secret(honest)
    host.ask_secret(honest, host.channel.ours[-1])
    host.ask_exits(_some(run, honest), request, tells=True)


def exit_then_revoke(run):
    """Keep the openings of a forced close, and have that commitment revoked."""
    host, request = run.host, payments.close_request(run)
    if run.link.needs_signers:
        host.commit([])
    enough = run.members.group.t - len(run.loot.shares)
    host.ask_exits(
        run.random.sample(run.members.honest, run.random.choice((1, enough, enough))), request, tells=True
    )
    proposed = host.propose(_small_take(run), to=run.members.honest)
    vouching = {i: ack for i, ack in proposed.acks.items() if not ack.listed}
    host.certify(proposed._replace(acks=vouching) if len(vouching) >= host.group.w else proposed)
    _ask_all(run, request)
    host.commit([])
    _ask_all(run, request)


def revoke_then_exit(run):
    """Withhold the certificate of a revocation, and ask for the old lock."""
    host, request = run.host, payments.close_request(run)
    proposed = host.propose(_small_take(run))
    host.ask_exits(run.members.honest, request)
    host.certify(proposed)
    _ask_all(run, request)


def rival_entries(run):
    """Show a revocation to all and then another entry, and ask for the lock that the second leaves current."""
    host, request, honest = run.host, payments.close_request(run), run.members.honest
    first = host.propose(_small_take(run))
    run.liar.rivals.append(host.propose([], to=honest))
    run.note("rival entries")
    host.ask_exits(honest, request)
    host.certify(first)
    _ask_all(run, request)


def split(run):
    """Leave the members on rival entries, or on an entry that only some have, with whatever HTLCs are open."""
    host, random, honest = run.host, run.random, list(run.members.honest)
    random.shuffle(honest)
    if random.random() < 0.5:
        _offer(run)
    else:
        invoice, _, accept = be_offered(run)
        host.advance(extra=[accept])
        host.ask_preimage(host.circle, invoice)
    ours = [htlc for htlc in host.channel.ours[-1].balances.htlcs if htlc.is_ours]
    first = host.build([Fail(htlc.id, 0) for htlc in ours])
    shown = [host.propose(first, to=honest[:1]), host.propose([], to=_some(run, honest[1:]))]
    run.liar.rivals += shown
    run.note("rival entries")
    if random.random() < 0.3:
        host.ask_exits(_some(run, honest), payments.close_request(run), random.choice((shown[0].entry, None)))
    raise Stopped("the log is blocked")


def roll_back(run):
    """Have a member vouch for a revocation and lose that record, and ask it for the old lock."""
    victim, request = run.random.choice(run.host.circle), payments.close_request(run)
    steps, records = _small_take(run), run.members.commits[victim][-1]
    run.host.commit(steps)
    _lose_records(run, victim, records)
    asks_first = run.random.random() < 0.5
    if asks_first:
        _ask_all(run, request)
        maybe_stop(run, 0.5)
    _come_back(run, victim)
    if not asks_first and run.random.random() < 0.5:
        _ask_all(run, request)


def forget_exit(run):
    """Have a member open the exit lock and lose that record, and ask it to vouch for that commitment's revocation."""
    host, request = run.host, payments.close_request(run)
    victim, *_ = openers = host.circle[: host.group.t - len(run.loot.shares)]
    host.ask(victim, orders.AskLog())
    records = run.members.commits[victim][-1]
    host.ask_exits(openers, request, tells=True)
    _lose_records(run, victim, records)
    if run.random.random() < 0.3:
        host.circle = list(run.members.honest)
        host.advance(())
    _come_back(run, victim)
    _ask_all(run, request)


def _lose_records(run, victim, records):
    commits = run.members.commits[victim]
    if run.random.random() < 0.25:
        records = run.random.choice([length for length in commits if length <= records])
    if records >= commits[-1]:
        raise Stopped("the member has stored nothing")
    run.note("rollbacks", f"member {victim}, by {commits[-1] - records} records")
    run.faulty.add(victim)
    run.members.roll_back(victim, records)


def _come_back(run, victim):
    """Enter the member's `back` step, and two updates after which it can exit again."""
    host, members = run.host, run.members
    host.circle = [i for i in members.honest if i != victim]
    members.asleep.clear()
    host.ask(victim, orders.AskLog())
    if (step := members.report(victim).back) is None:
        raise Stopped("the member does not ask to come back")
    host.certify(host.propose([step]))
    run.note("returns by rule 5", f"member {victim}")
    host.circle.append(victim)
    for _ in range(2):
        host.advance(())
    host.commit([])
    if not host.channel.must_close:
        run.faulty.discard(victim)
        run.note("channels that go on after a rollback")


# Closes.


def close_then_pay(run):
    """Keep a signed mutual close, and pay an invoice afterwards."""
    run.host.finish_exchange()
    run.host.sign_close(run.host.channel, run.host.signers)
    maybe_stop(run, 0.4)
    pay_in_full(run)


def close_at_old_balance(run):
    """Pay an invoice, and ask the members in the dark to close as if it had not been."""
    host, before = run.host, run.host.channel
    pay_in_full(run)
    dark_first = sorted(run.members.honest, key=lambda i: i in host.circle)
    signers = tuple(sorted([*run.loot.shares, *dark_first][: host.group.t]))
    attempt(run, "close at an old balance", host.sign_close, before, signers, tells=False)


def pay_in_full(run):
    host, (invoice, adds, accept) = run.host, be_offered(run)
    host.advance(ours=[Settle(add.htlc.id) for add in adds], extra=[accept])
    host.ask_preimage(host.circle, invoice)
    host.finish_exchange()


def stated(run, asked):
    """Return the steps for the facts that w members state, counting the hostile ones."""
    host, members, facts = run.host, run.members, {}
    for i in asked:
        host.ask(i, orders.AskLog())
        for fact, verdict in members.member(i).claiming.report(members.now).facts:
            facts.setdefault(fact, host.false_verdicts(fact)).append(verdict)
    steps = [Seen(fact, tuple(verdicts)) for fact, verdicts in facts.items() if len(verdicts) >= host.group.w]
    return sorted(steps, key=lambda step: (step.fact.kind != "closed", step.fact.kind == "resolved"))


def follow_log(run):
    """Enter what w members state about the chain, and end the payments that this frees."""
    host, members = run.host, run.members
    with suppress(Stopped):
        for _ in range(3):
            if not (steps := stated(run, members.honest)):
                return
            run.link.needs_signers = False
            host.commit(steps + payments.ends(host.after(steps)))
            run.note("facts entered after a close")


PLOTS = {
    pay: 5,
    be_paid: 5,
    be_paid_in_parts: 2,
    overpay: 1,
    hide_close: 2,
    underpay: 1,
    open_late: 3,
    exit_then_revoke: 1,
    revoke_then_exit: 1,
    rival_entries: 1,
    split: 2,
    roll_back: 2,
    forget_exit: 1,
    close_then_pay: 1,
    close_at_old_balance: 1,
}
"""Each plot with its weight."""
