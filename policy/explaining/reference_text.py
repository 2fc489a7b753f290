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
Each node has one profile, a YAML file that says which spends the node approves.
A node judges on its own, using only facts that it can verify, and reports all its reasons.
`configs/` has examples of every feature, and `docs/guides/` has recipes for common goals.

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
Floats, `yes` and `no`, and YAML anchors, aliases and tags are rejected.
To lift a limit, write `unlimited`.
An unknown key is an error, which names the line and the closest valid key.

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
- `file:staff.csv`: [the payees in a file](../guides/allow-a-payee.md#keep-many-payees-in-a-file) next to the profile;
- `{descriptor: "wpkh(xpub.../0/*)#checksum", first: 0, last: 99}`: a range of addresses of another wallet;
- `wallet:hot`: [another of your wallets](../guides/allow-a-payee.md#allow-one-of-your-wallets) below index 1,000,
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
A reason from the base starts with the base's name, because its line number refers to that file.

## Intents

With `intents: required` or `intents: {from: [DEVICE, ...]}`, every spend must come with one signed intent.
A client device creates and signs the intent before the spend is requested.
It states the payments, the maximum fee, one coin that the spend must use, and an expiry time.
It is valid for one spend: two spends under one intent share that coin, so they can never both confirm.

## The wallet's limit and this node's part

A limit under `velocity` applies to the whole wallet, but each node counts only what it signed itself.
If *f* of the *n* nodes are malicious, rotating quorums of *t* can spend (n-f)/(t-f) times what one honest node allows.
So each node enforces its part, `floor(limit * (t-f) / (n-f))`: half of the limit in a 2-of-3 or a 3-of-5.

`evil_nodes` is *f*.
The default is 1 with three or more nodes, and 0 otherwise.
It is capped at t-1, because t malicious nodes can sign anything.
The wallet's limit holds only if no honest node has a higher one.
`assent policy lint` checks all their profiles together.
A single payment above a node's part is always refused, and the reason says that waiting does not help.

## Windows

A `window` is a rolling duration (`24h`), a calendar `day`, `week`, `month` or `year` in the profile's time zone (or
in the window's own `zone`), or `lifetime`.
It limits one or more of `sum`, `count`, `fees` and `recipients`.
They are counted for the whole wallet, or `per: recipient`, or `per: initiator` (the requesting client),
or `per: kind` (transactions apart from [payments through channels](#payments-through-channels)).

Windows use the policy clock.
It never runs backwards, and never gets more than two minutes in total ahead of the machine's monotonic clock.
After a restart or a jump of the wall clock, it resumes from its last value until peers' clocks agree or the owner
confirms the time.

A signed spend counts once, fee included, and a timeout never returns its budget.
Of spends that share a coin only the largest counts, because only one can confirm.
After a recovery, every window counts as full until its length has passed.
`velocity: unlimited` stays unlimited on a recovered node.

A window under a tier's `when` may say `counts: unasked`, so that approved payments leave it alone.
It then leaves out each spend for which this node's deciding tier asked the owner or approvers, and got their approval.
It still counts:

- a spend under a grant, after only a delay, or approved from an unlocked terminal;
- a spend under a tier that has a window of its own, so that two budgets never add up;
- a rescue, a refund, and a fee bump that nobody was asked about (in full);
- whatever was signed before the key was written.

With a base, every file that has such a window must have asked.
Writing the key is a loosening.
In a test case, `asked: true` marks an entry of `spent` as approved.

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
Adding, changing or removing the section is delayed like a loosening; renaming an oracle is no change.
An extending file inherits the section and cannot name other oracles.
If only the extending file has one, the base's rules get no facts from it.

### Without a fresh view

The verdict then carries one of the [four tags](#tags-view-of-the-chain) `policy-chain-*`.

- A spend that does not depend on the chain is judged as usual, and so is a refusal that no fact could change.
- A spend that only the missing facts would refuse **waits**.
  Nobody is asked, no delay starts, and nothing freezes.
  Every swap waits, and so does every spend under `amount.share`, `amount.keep` or `pace.min_blocks`.
- An undecidable tier's `ask`, `wait` and `quorum` apply, so the owner can approve a payment while oracles are away.
  For the few seconds in which the oracles' first answers are expected, such a spend waits.
  If it is approved or its delay starts, a tier with `notify` tells the owner that it "may have matched".
- A [rescue](#freezes-and-rescues) never waits.
  Deny rules with a condition on the chain do not apply to it.

### With filters

Deposits can be hidden, so the balance is a lower bound.
A condition is decided only if every higher balance agrees.
`balance_share_up_to` and `keeps` are true or undecidable, and `balance_share_above` is false or undecidable.
What they leave undecidable fails closed, and does not wait.
The same holds with statements if fewer than `need` of them state the same balance.

### On an air-gapped signer

The statements come in the bundle, and on mainnet their tip is at most 4 hours older than the bundle.
`pace.min_blocks` counts to the oracles' tip, and `coin_age` to its timestamp, which can be two hours off.
`tip_within` needs a clock, and cannot be used.

"""

SWAPS = """\
## Lightning invoices

An output that is [proven to be a swap](../internals/swaps.md) counts as a payment to the node that signed the invoice.
Amount limits, budgets, grants and intents count the full locked amount, and a refund does not restore them.
`listed_for` requires that the node itself is in a list.
Without `limits.swaps`, every swap is refused; an extending file can only lower its values.

| in `limits.swaps` | maximum of | example |
| --- | --- | --- |
| `fee` | the amount locked beyond the invoice's amount | `2_000sat` |
| `fee_share` | that fee as a share of the invoice's amount; both limits apply | `1%` |
| `timeout` | the time until a refund is possible, at ten minutes a block; 1,008 blocks are `7d` | `14d` |
| `open` | the number of swaps of one wallet that are open at once | `3` |

Without a chain backend or oracles, a node estimates the height from its clock and a checkpoint of 2026-02-25.
The checkpoint is block 938,343, and on signet block 293,175.
The estimate allows blocks to be 3 % faster or slower, which widens `timeout` by 11 days for each year since then.
On testnet4 there is no checkpoint, so the node refuses; on regtest it trusts the height in the request.

A swap is **open** at a node once the node has signed the lockup or has seen it signed.
It ends when a later proof reveals its preimage, as the client's proofs do, or when its refund height is certainly
reached.
Nodes do not watch the chain for claims, so a swap that was cancelled or never broadcast stays open until that height.

In a test case, `pay: {invoices: 50_400sat}` or a listed node gives the locked amount.
`swap: {fee: 400sat, timeout: 7d, open: 2, expired: true, twice: true}` describes the swap; `refund: true` spends a
lockup.
`who-can` and `lint` count a provider's fee as paid to the payee.

### Refunds

A refund pays only this wallet, and is first judged like any spend to `own`.
If that does not approve it, the owner is asked, and only the baseline, `fee.max` and `fee.max_rate` apply.
So no budget, deny rule, tier, intent, expired invoice or missing `limits.swaps` can keep coins locked.
A freeze and `receive_only` can.

"""

BAD_DAYS = """\
## Freezes and rescues

Any node or approver in the roster can freeze a wallet at every node (`assent freeze --everywhere`).
At each node the freeze lasts as long as requested, up to that node's `freeze: {by_others_up_to: 72h}`.
Each party can do this once in 30 days, counted at each node.
Nobody can end such a freeze early, not even the node's owner.
Shortening `by_others_up_to` loosens the policy, and is delayed like any other loosening.

A frozen node refuses every spend except a rescue and one that pays only the wallet's own addresses.
That one is judged as usual, and also needs the owner's approval, given with the passphrase after the freeze began.

A spend whose outputs all go to `rescue.to` is judged twice: as an ordinary spend, and as a rescue.
The more permissive judgement wins.
A rescue is subject to the baseline, the deny rules and its own `fee`, and always needs the owner's approval.
In a profile with [oracles](#oracles), deny rules with a condition on the chain do not apply to it.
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
- A proof needs the signers that every signing tier's `quorum` demands.
  Tiers that pay only `rescue.to`, or are named `rescue` and pay only lists, are left out,
  and a file with no other signs proofs only if it has the key.
  A proof then needs the rescue's signers, and those that every refusing tier with a `quorum` demands.
- If any tier names several `roles`, a proof needs them too, with that tier's `or_after` and their veto.
- A rejection covers the text in that wallet, with any addresses.
  It ends the rejecter's earlier approvals of the text, and for 7 days the text needs a new one.
- A freeze and `receive_only` refuse a proof, and so does a file whose tiers all refuse.
- With `extends`, every file's demand applies, but a file without `proofs` adds nobody if its base has the key.

"""

CASES = """\
## Test cases

These are the keys of a [test case](../guides/try-a-policy.md#write-test-cases).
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
