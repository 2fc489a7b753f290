# An example for the members of a channel wallet that forwards payments and loops out. No ready policy does either.
# Copy `forward`, `loop_out` or both into the `channels` section of every member's policy, with your own ids. That
# loosens the policy, so it waits for the cooldown. Neither asks anybody, or uses a tier or a budget.

schema: 1
name: routing
network: regtest

channels:
  dealers: {laptop: 0.5btc}      # channels.yaml explains these three, and the keys that are left out
  max: 0.16btc
  funding: {window: 7d, sum: 0.5btc}

  # At risk: a peer that delays our timeout, by pinning or replacement cycling, takes up to `open` each time.
  # Taproot channels cannot be announced yet, so this serves only peers that know you.
  forward:
    # Each id has the 64 digits that `assent channel show ID` prints first. A renewed channel has a new one.
    # Forwards keep our balance in each channel between `min` and `max`.
    channels:
      aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa: {min: 0sat, max: 2_000_000sat}
      bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb: {min: 100_000sat, max: 1_500_000sat}
    open: 500_000sat             # all unfinished forwards together
    fee: 1sat                    # each must earn this,
    fee_share: 0.1%              # plus this share of what goes out

  # At risk: a stolen client gets `open` once, and `fees` in each window.
  # Each member of a 2-of-3 allows all of both sums, and each member of a 3-of-4 two thirds.
  loop_out:
    # Every node that signs the provider's invoices. It may have several, and members refuse one that is missing.
    # Nobody has the key of this one.
    providers: [node:0250929b74c1a04954b78b4b6035e97a5e078a5a0f28ec96d547bfee9ace803ac0]
    open: 1_000_000sat           # what was paid and is not yet proven to be back on chain; time frees none of it
    fee: 2_000sat                # the provider, routing and mining may cost this,
    fee_share: 1%                # plus this share of the invoice
    fees: {window: 30d, sum: 50_000sat}   # what all loop outs may cost
    # started_by: [laptop]       # without this, every client that no deny rule stops; tiers do not count
    # forgiven: 2027-01-31 14:00 UTC   # gives up older debts; a new or restored member lends nothing without it

limits:
  amount: {sent: unlimited}
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  velocity: unlimited

tiers:
  - name: everything
    when: {pays_only: anyone}
    then: ask

change: {cooldown: 48h}

tests:
  - {name: an ordinary invoice still asks, pay: {stranger: 1_000sat}, by_channel: true, fee: 10sat, expect: ask, tag: policy-ask}
  - {name: a channel is funded once approved, pay: {stranger: 0.02btc}, channel: true, owner: true, expect: approve}
