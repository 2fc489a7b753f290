"""The fixed prose sections of the generated policy language reference, `docs/reference/policy.md`."""

from __future__ import annotations

EXAMPLE = """\
schema: 1
name: home
network: regtest
zone: Europe/Berlin

lists:
  friends: ["script:5120f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9"]

limits:                          # apply to every spend, whatever its tier
  amount: {sent: 0.5btc}
  velocity:
    - {window: 24h, sum: 1btc}   # for the wallet; each node enforces its part

deny:                            # overrides everything else
  - name: not-at-night
    when: {hours: 22:00-06:00, sent_above: 100_000sat}
    unless: {pays_only: own}

tiers:                           # the first match decides
  - name: small
    when: {pays_only: [friends, own], sent_up_to: 0.01btc}
    then: approve
  - name: larger
    when: {pays_only: [friends, own]}
    then: {ask: {match: true}, wait: {delay: 24h, expires: 72h}}
    quorum: {roles: [home]}
    notify: true
"""
"""A complete example profile. A test parses it."""

HEAD = """\
This page lists every key of a node's policy, with its values, defaults and refusal tags.
For recipes, start with [Write a policy](../guides/write-a-policy.md).

A policy is written in a YAML file, called a profile.
Each node has its own, and judges every spend by itself, using only facts that it can verify.
A change that allows more is called a loosening, and [takes effect only after a delay](#changing-a-profile).

"""

JUDGEMENT = """\
## How a judgement is made

There are four outcomes, and the strictest wins: **refuse**, then **wait**, then **ask**, then **approve**.

1. The rules of `baseline`, `limits` and `intents` run on every spend.
   They can only refuse.
2. The rules under `deny` are unordered.
   Any that matches refuses the spend, and nothing overrides it (but see [refunds](#refunds)).
3. The `tiers` are tried in order.
   The first match decides, with its `limits`, `then` and `quorum`.
4. A spend that matches no tier is refused, so a profile without tiers refuses everything.

An approval satisfies a tier's `ask` for the destination and amount of exactly that spend.
Baseline, fee, amount, velocity and deny rules still apply.
The owner's rejection refuses the spend regardless of the tiers.

### What cannot be decided

Every failure and every missing fact fails closed.

- A rule refuses if it cannot be decided, or if this node has no source for a fact that it needs.
- An undecidable deny rule refuses, but does not freeze the wallet.
- An undecidable tier approves nothing.
  Its requirements are added to those of the later tier that matches, so an untrusted clock or a missing chain backend
  never selects a more permissive tier.
- An undecidable `unless` does not exempt a spend from a deny rule, and does keep it from matching a tier.
- With [oracles](#oracles), a spend waits instead of being refused for missing facts of the chain.

"""

UNITS = """\
The only other values are `true`, `false` and strings.
To lift a limit, write `unlimited`.
An unknown key is an error.

"""

RULES = """\
A deny rule or tier matches a spend if all its `when` conditions hold, unless all its `unless` conditions hold too.
To express *or*, write two rules.

"""

ACTIONS = """\
A keyword is short for its simplest form: `then: ask` means `then: {ask: owner}`.
`grant`, `ask` and `wait` can be combined in one mapping, and are then all required.

A grant that covers the spend and its fee counts as the owner's approval for `ask`.
The owner is still asked if the fee is above 100_000sat, 200sat/vB or the amount sent.
A grant never replaces other approvers, and it does not replace the owner if the tier also has `grant: true`.

The person who requests a spend never counts as one of its approvers, and each approver counts once.
If `people` names roles, only approvers with those roles count towards `distinct`.
A rejection by anyone whom the tier asks refuses the spend.
While the clock is untrusted the age of an approval is unknown, so a tier with `within` keeps asking until the clock
is confirmed.

"""

PLACES = """\
### Destinations

`pays_only` and `pays_any` take one destination or a list of them:

- an address of the profile's network, also as a `bitcoin:` URI, or `script:HEX` for an output script;
- the name of a list under `lists:`, which may contain addresses, scripts, descriptors, `own` and earlier lists;
- `file:staff.csv`: [the payees in a file](../guides/write-a-policy.md) next to the profile;
- `{descriptor: "wpkh(xpub.../0/*)#checksum", first: 0, last: 99}`: a range of addresses of another wallet;
- `wallet:hot`: [another of your wallets](../guides/write-a-policy.md) below index 1,000,
  which the node stores as `wallet:hot#ID`; `rescue.to` cannot name one;
- `own`: this wallet below index 1,000, verified by deriving the script; the change of a payment does not need it;
- `node:02ab…`: the BOLT 11 invoices of this Lightning node; `invoices`: all invoices, unless a list has that name;
- `lno1…` or `offer:ID`: the invoices of this offer, whose id is the SHA-256 of its records;
- `anyone`: any output that has an address, this wallet, and invoices if `limits.swaps` or `channels` is set;
- `memo`: a zero-value data output (OP_RETURN) next to a payment, which some payees require: `[friends, own, memo]`.
  For a tier with `listed_for`, `memo` must be in a list like any other destination.

Any other output without an address matches a tier only if its script is named.
In a deny rule, `anyone` matches such outputs too.

### Coins

`coins_only`, `coins_any` and the lists under `coins:` take `TXID:INDEX`, `own/BRANCH/INDEX` for every coin on that
address of this wallet, or the name of a list under `coins:`.
The list `frozen` is special: no spend may use a coin in it.

"""

LATER = """\
## Extending a profile

A file with `extends: NAME` adds to the base profile NAME, and can only tighten it.
Both judge each spend independently, the stricter outcome wins, and their quorum requirements add up.
The extending file may omit anything that the base sets, including tiers and limits, and may use its lists and coins.
It inherits `zone` and `evil_nodes` unless it sets them.

## Intents

With `intents: required` or `intents: {from: [DEVICE, ...]}`, every spend must come with one signed intent.
A client device creates and signs the intent before the spend is requested.
It states the payments, the maximum fee, one coin that the spend must use, and an expiry time.
It is valid for one spend: two spends under one intent share that coin, so they can never both confirm.

## The wallet's limit and this node's part

A limit under `velocity` applies to the whole wallet, but each node counts only what it signed itself.
A thief could ask different signers in turn, so each node enforces only its part of the limit.
**That part is half of the limit in a 2-of-3 or a 3-of-5.**
In a t-of-n wallet with *f* malicious nodes, it is `floor(limit * (t-f) / (n-f))`.

`evil_nodes` is *f*.
The default is 1 with three or more nodes, and 0 otherwise.
It is capped at t-1, because t malicious nodes can sign anything.
The wallet's limit holds only if no honest node has a higher one.
`assent policy lint` checks all their profiles together.
A single payment above a node's part is always refused.

## Windows

A `window` is a rolling duration (`24h`), a calendar `day`, `week`, `month` or `year` in the profile's time zone (or
in the window's own `zone`), or `lifetime`.
It limits one or more of `sum`, `count`, `fees` and `recipients`.
They are counted for the whole wallet, or `per: recipient`, or `per: initiator` (the requesting client),
or `per: kind` (transactions apart from [payments through channels](#payments-through-channels)).

After a restart or a jump of the machine's clock, a window does not move on until the other nodes' clocks agree,
or the owner runs `assent clock confirm`.

A signed spend counts once, fee included, and a timeout never returns its budget.
Of spends that share a coin only the largest counts, because only one can confirm.
After a recovery, every window counts as full until its length has passed.

With `counts: unasked`, a window under a tier's `when` leaves out the spends that people approved when this node asked.
It still counts these:

- a spend under a grant, after only a delay, or approved from an unlocked terminal;
- a spend under a tier that has a window of its own, so that two budgets never add up;
- a rescue, a refund, and a fee bump that nobody was asked about;
- whatever was signed before you added the key, which is a loosening.

In a test case, `asked: true` marks an entry of `spent` as approved.
With `extends`, every file that has such a window must have asked.

"""

ORACLES = """\
## Oracles

A node without a chain backend can learn the balance, the height and the age of coins from oracles.

```yaml
chain:
  oracles:           # name: x-only public key; a plain list of keys also works
    home: 79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798
    office: c6047f9441ed7d6d3045406e95c07cd85c778e4b8cef3ca7abac09b95c709ee5
    friend: f9308a019258c31049344f85f89d5229b531c845836f99b08601f113bce036f9
  need: 2
  use: statements
```

| in `chain` | meaning |
| --- | --- |
| `oracles` | 1 to 16 different keys; the names are only for display |
| `need` | how many must agree: more than half; that many liars can deceive the node |
| `use: statements` | the default: nodes of this cluster sign the balance and the spend's coins on request |
| `use: filters` | any oracle attests blocks, and the node checks the proofs; not for phones and air-gapped signers |
| `{key: KEY, signs: each-block}` | with filters: this oracle's word is fresh for 2 hours instead of 10 minutes |

A node with a working backend of its own uses that instead.
Adding, changing or removing the section is a loosening.
An extending file inherits the section and cannot name other oracles.

### Without a fresh view

While too few oracles answer, the verdict carries one of the [tags](#tags-view-of-the-chain) `policy-chain-*`.

- A spend that does not depend on the chain is judged as usual.
- A spend that only the missing facts would refuse **waits**, and nobody is asked.
  That includes every swap, and every spend under `amount.share`, `amount.keep` or `pace.min_blocks`.
- An undecidable tier's `ask`, `wait` and `quorum` apply, so the owner can approve a payment while oracles are away.
- A [rescue](#freezes-and-rescues) never waits, and deny rules with a condition on the chain do not apply to it.

### With filters

With filters, deposits can be hidden from the node, so it knows only that the balance is at least some amount.
A condition that a higher balance would change is undecidable, and fails closed without waiting.
The same holds with statements if fewer than `need` of them state the same balance.

### On an air-gapped signer

The statements come in the bundle, and on mainnet their tip is at most 4 hours older than the bundle.
`pace.min_blocks` counts to the oracles' tip, and `coin_age` to its timestamp, which can be two hours off.
`tip_within` needs a clock, and cannot be used.

"""

SWAPS = """\
## Lightning invoices

A [swap](../guides/pay-an-invoice.md) counts as a payment to the Lightning node that signed the invoice.
Amount limits, budgets, grants and intents count the full locked amount, and a refund does not restore them.
`listed_for` requires that the node itself is in a list.
Without `limits.swaps`, every swap is refused; an extending file can only lower its values.

| in `limits.swaps` | maximum of | example |
| --- | --- | --- |
| `fee` | the amount locked beyond the invoice's amount | `2_000sat` |
| `fee_share` | that fee as a share of the invoice's amount; both limits apply | `1%` |
| `timeout` | the time until a refund is possible, at ten minutes a block; 1,008 blocks are `7d` | `14d` |
| `open` | the number of swaps of one wallet that are open at once | `3` |

Without a chain backend or oracles, a node estimates the block height from its clock, and on testnet4 it refuses.
The estimate's margin widens `timeout` by 11 days for each year since February 2026.

A swap is open from its signature until the node learns its preimage, or until its refund height.
So a swap that was cancelled or never broadcast stays open until that height.

### Refunds

A refund pays only this wallet, and is first judged like any spend to `own`.
If that does not approve it, the owner is asked, and only the baseline, `fee.max` and `fee.max_rate` apply.
So no budget, deny rule, tier, intent, expired invoice or missing `limits.swaps` can keep coins locked.
A freeze and `receive_only` can.

"""

CHANNELS = """\
## Channels

A node approves new [Lightning channels](../guides/hold-a-channel.md) only if its profile has a `channels` section.
Channels that exist can always be closed.
A new channel wallet starts with the built-in policy `channels`, unless the node's own policy has this section.
A dealer is the device that prepares a channel's secrets, called its book, and
[you must trust it](../security/lightning-threats.md) while it does so.

"""

CHANNEL_USE = """\
Caps and counts are for the whole wallet, and each member allows its part of them.
That is all of a cap in a 2-of-3, and two thirds in a 3-of-4.
In general it is (w-f)/(n-f), if w of the n members must approve and f may be hostile.

Adding or removing the section is a loosening, and so is any change of `exit_rate`.
On mainnet, so is writing the first `total`.
With `extends`, the sections of both files apply.

A funding transaction is also an ordinary spend, which a tier can recognise by `funds_channel: true`.
Freezes, suspensions and `receive_only` stop our openings, but never a forced close.

### Payments through channels

A payment is an ordinary spend to `node:KEY` or `offer:ID`, which a tier can recognise by `by_channel: true`.
Deny rules, tiers, grants, budgets, intents and freezes all apply.

- Its fee cap counts as its fee until it has ended, and a failed payment costs nothing.
- It has no coins, so `coins_only` and `coins_any` fail, and its number of coins, their age and its fee rate are 0.
  The rules about transactions, `limits.fee.min` and the limits on fee rates do not apply.
- The balance is the wallet's on chain, without its channels.
- A budget counts payments and transactions together.
  With `per: kind` it counts them apart, and a member allows the same part of it for payments as of a cap.
- A grant replaces an owner's approval only for a fee cap of at most 10sat plus 3%.
  In a 3-of-4, a payment without one member uses 1.5 times its amount of the grant.
- A rejection covers every order for the same payment hash, and an approval only the order that was shown.
- Once an offer has had a grant, a payment to it that no grant covers also asks the owner.
- Allow an offer by its own name, because naming the signer of its invoice as `node:KEY` approves nothing.

### Forwards and loop outs

[Forwards and loop outs](../guides/get-inbound-liquidity.md) ask nobody, and use no tier or budget.
A freeze and `receive_only` stop both.
Deny rules, intents and the limits on one payment also apply to a loop out.
Writing or widening either key is a loosening, and with `extends` every `channels` section must have it.

| in `forward` | meaning | default |
| --- | --- | --- |
| `channels` | up to 64 channels, each with a range for our balance | required: `{ID: {min: 0sat, max: 0.02btc}}` |
| `open` | the most for all unfinished forwards together; each member allows all of it | required: `500_000sat` |
| `fee`, `fee_share` | a forward earns at least `fee` plus `fee_share` of what goes out | 1sat, 0.1% |

**A peer that delays our timeout, by pinning or replacement cycling, takes up to `open` each time.**
An id has all 64 digits that `assent channel show ID` prints, because a host could copy the start of one.
A renewed channel has a new id.

| in `loop_out` | meaning | default |
| --- | --- | --- |
| `providers` | the nodes that may sign the invoice | required: `[node:KEY]` |
| `open` | the most that is paid and not yet proven to be back on chain | required: `0.01btc` |
| `fee`, `fee_share` | one costs at most `fee` plus `fee_share` of its invoice | required: `2_000sat`, `1%` |
| `fees` | the budget for those costs: provider, routing cap and mining | required: `{window: 30d, sum: 50_000sat}` |
| `started_by` | the clients that may loop out | any client |
| `forgiven` | a time such as `2027-01-31 14:00 UTC`; once it has passed, older debts do not count | none |

**A stolen client gets `open` once, and `fees` in each window.**
Each member allows its part of both.
A new `forgiven` lets the thief take `open` again, so it is a loosening.
Without `loop_out`, a loop out is judged like any other payment.

"""

BAD_DAYS = """\
## Freezes and rescues

Any node or approver in the roster can freeze a wallet at every node (`assent freeze --everywhere`).
At each node the freeze lasts as long as requested, up to that node's `freeze: {by_others_up_to: 72h}`.
Each party can do this once in 30 days, counted at each node.
Nobody can end such a freeze early, not even the node's owner.
Shortening `by_others_up_to` is a loosening.

A frozen node refuses every spend except a rescue and one that pays only the wallet's own addresses.
That one is judged as usual, and also needs the owner's approval, given with the passphrase after the freeze began.

A spend whose outputs all go to `rescue.to` is judged twice: as an ordinary spend, and as a rescue.
The more permissive judgement wins.
A rescue is subject to the baseline, the deny rules and its own `fee`, and always needs the owner's approval.
Budgets, amount limits, other fee limits, tiers, grants, intents and freezes do not apply.
It therefore works in an emergency, and on a node that was just recovered from its seed phrase.
With `extends`, a rescue may pay only destinations that both files allow, and none if the base has no `rescue`.

"""

PROOFS = """\
## Proofs

`assent prove` has the wallet sign a text (BIP 322).
A signed text can be a login or a contract, so people approve each one.

```yaml
proofs: {people: {treasurer: 2}, within: 24h}
```

`proofs` is written as a tier's `ask`, and cannot name nobody.
The requester's own approval does not count.
Without it, the node asks its owner and the approvers of `change.people`.
Asking fewer people loosens the policy.

- Tiers, deny rules, limits, grants, intents and `assent unlock` play no part, and no budget is charged.
- A proof needs the signers that the `quorum` of every signing tier demands, apart from tiers that only rescue.
  If a tier names several `roles`, a proof needs those too.
  A profile whose tiers only rescue signs proofs only if it has `proofs`.
- After a rejection, the same text needs the rejecter's new approval for 7 days.
- A freeze and `receive_only` refuse a proof, and so does a file whose tiers all refuse.
- With `extends`, every file's demand applies, but a file without `proofs` adds nobody if its base has the key.

"""

CASES = """\
## Test cases

These are the keys of a [test case](../guides/write-a-policy.md).
`wallet`, `at`, `client` and `chain` can be set once next to `cases:`.
Without them, `tests:` can be the list of cases itself.

| key | value | default |
| --- | --- | --- |
| `name`, `expect` | The case's name, and `approve`, `ask`, `wait` or `refuse`. | required |
| `pay` | `{friends: 50_000sat}`, or a list of `{to: friends, amount: 50_000sat}`. A payee is `own`, \
`stranger`, `stranger-1` to `-9`, an address, `script:HEX`, or a list (its first script). | required |
| `tag` | Tags that must be among the reasons. | any |
| `at` | `2026-11-24 10:30`, in the profile's zone or UTC. | a Monday at noon |
| `wallet` | `2-of-3`, or `{nodes: [home, phone], threshold: 2, me: home}`. | 2-of-3, roles unknown |
| `client` | The requester: `laptop`, or `{name: laptop, person: ann, roles: [treasurer]}`. | `client`, with \
no owner |
| `fee` or `rate` | `500sat`, or `4sat/vB`. | 2sat/vB, or the profile's minimum |
| `inputs` | A count, or a list such as `[old-savings, own/0/5]`. | 1 |
| `change`, `data` | True for a change output, and for an OP_RETURN output. | change if others are paid; no \
data |
| `leaf` | The name of the recovery leaf used. | none |
| `swap` | For `pay: {invoices: 100_400sat}`: `{fee: 400sat, timeout: 7d, open: 3, expired: true, twice: \
true}`. | a new invoice, no other swaps |
| `refund` | True for a swap refund. | false |
| `channel` | True for the funding of a [channel](../guides/hold-a-channel.md). | false |
| `by_channel` | True for an invoice that is paid through channels; `fee` is then its cap. | false |
| `locktime`, `replaceable` | A height or time; true or false. | 0; true |
| `owner` | The owner's reply: `true`, `false`, or `{ago: 2h, number: true, unlocked: true}`. | not asked \
yet |
| `people`, `against` | Who approved, and who rejected: `{treasurer: 2}`, or `{ann: [treasurer, auditor]}`. \
| nobody |
| `waited` | How long the request has waited at this node: `24h`. | no time |
| `rejected_by` | The roles of the other nodes that refused it, for `quorum.or_after`: `[bob]`. | none |
| `spent` | Earlier payments: `{ago: 2h, amount: 1btc, to: friends, fee: 300sat, client: laptop, grant: 1}`, \
or `{ago: 1h, fee: 200sat, replaced: true}` for one with the same inputs and payees. | none |
| `chain` | `{balance: 5btc, tip: 900_000, tip_age: 10min, confirmations: 6, coin_age: 2d}`. With \
[oracles](#oracles), `fault: quorum` (or `fresh`, `behind`, `slow`) takes the view away, and `lower_bound` \
says if the balance may be higher (by default, with filters). | no backend, and silent oracles |
| `listed` | How long the addresses have been in their lists. | always |
| `in_doubt`, `recovered`, `frozen` | The clock is untrusted; the time since the node was rebuilt; the \
wallet is frozen. | no |
| `intent` | `phone-app`, or `{device: phone-app, pay: {...}, max_fee: 500sat, expired: true, spent: true}`. \
| none |
| `grants` | `[{to: gym, up_to: 0.001btc, payments: 12, left: 30d, expired: true, must_sign: home}]`. | none \
|
| `quorum` | The signers: `[home, phone]`, or `{role: home, policy: DIGEST}`. The outcome is `refuse` if \
they do not meet the approval's requirements. | not checked |

"""
