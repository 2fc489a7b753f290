# For each member of a channel wallet. A node applies this policy to the new wallet when its owner approves `assent
# channel setup`. The dealer is then the client that ran that command, and `change` is that of the node's own policy.
#
# Still trusted: the dealer while it deals, and cryptography that no outsider has reviewed. A hostile dealer, with the
# host and a peer, can take the channels that it dealt. Whoever steals a device that is both dealer and client can
# therefore take what the tier `channel` funds without asking. The best dealer is an air-gapped signer.
# Whoever steals any client can take what the tier `small-invoice` pays, day after day.

schema: 1
name: channels
network: regtest

# Like all budgets, caps and counts are for the whole wallet. Each member of a 2-of-3 allows all of a cap, since all
# three must agree, and each member of a 3-of-4 two thirds.
channels:
  dealers: {laptop: 0.5btc}      # roster names, each with the most that its channels may hold together
  max: 0.16btc                   # for one channel
  funding: {window: 7d, sum: 0.5btc}
  accept: {from: anyone, min: 100_000sat, count: 9, window: 7d}   # each channel uses up a book and one of 1,000 keys
  peer_delay: 1008               # blocks in which we can punish the peer for publishing an old state
  our_delay: 2016                # the most blocks that our coins wait after our forced close
  reserve: 200_000sat            # the most that a peer may make us keep in a channel
  commitment_rate: 10sat/vB      # a channel pays only up to this fee rate; on mainnet write 50sat/vB, as a node does
  exit_rate: 25sat/vB            # the wallet keeps coins to close every channel by force at this rate
  close_fee: 20_000sat           # the most that we pay for a mutual close
  payments: {fee: 10sat, fee_share: 3%, blocks: 2016}   # what routing may cost (both together), and how long it may take

limits:
  amount: {sent: unlimited}
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  velocity: unlimited

tiers:
  - name: channel
    when:
      funds_channel: true
      sent_up_to: 0.02btc
      # A 2-of-3 or 3-of-5 asks after half of this, and a 3-of-4 after two thirds.
      velocity: {window: 7d, sum: 0.2btc, fees: 400_000sat}
      fee_up_to: 50_000sat
    then: approve
  - name: small-invoice   # `per: kind` keeps transactions, such as a funding, out of this budget
    when:
      by_channel: true
      pays_only: anyone
      sent_up_to: 50_000sat
      # A 3-of-4 asks after 133_333sat, and a 3-of-5 after 150_000sat. Fees and approved invoices count too.
      velocity: {window: 24h, sum: 200_000sat, per: kind}
    then: approve
  # A node adds this tier if it holds a wallet called savings, or just one other, that needs two nodes or more.
  # A thief can then burn only these fees, and cannot split the coins into dust. A funding's fee counts too.
  # - name: savings
  #   when:
  #     pays_only: wallet:savings
  #     by_channel: false
  #     outputs_up_to: 2
  #     fee_share_up_to: 2%
  #     velocity: {window: 7d, fees: 40_000sat, count: 40, per: kind}
  #   then: approve
  - name: everything   # larger channels and invoices, and transactions out of this wallet
    when: {pays_only: anyone}
    then: ask

change: {cooldown: 48h}

tests:
  - {name: a channel, pay: {stranger: 0.02btc}, channel: true, expect: approve}
  - {name: a larger one asks, pay: {stranger: 2_000_001sat}, channel: true, expect: ask, tag: policy-ask}
  - {name: and is funded once approved, pay: {stranger: 0.16btc}, channel: true, owner: true, expect: approve}
  - {name: a high fee asks, pay: {stranger: 0.01btc}, channel: true, fee: 50_001sat, expect: ask}
  - {name: many channels ask, pay: {stranger: 0.01btc}, channel: true, spent: [{ago: 2d, amount: 0.095btc}], expect: ask}
  - {name: a small invoice, pay: {stranger: 50_000sat}, by_channel: true, fee: 500sat, expect: approve}
  - {name: also after a funding, pay: {stranger: 50_000sat}, by_channel: true, spent: [{ago: 1h, amount: 0.02btc}], expect: approve}
  - {name: a larger invoice asks, pay: {stranger: 50_001sat}, by_channel: true, expect: ask, tag: policy-ask}
  - {name: so do many, pay: {stranger: 1sat}, by_channel: true, spent: [{ago: 23h, amount: 200_000sat, by_channel: true}], expect: ask}
  - {name: a costly route, pay: {stranger: 1_000sat}, by_channel: true, fee: 41sat, expect: refuse, tag: policy-payment-fee}
  - {name: any other payment asks, pay: {stranger: 10_000sat}, expect: ask, tag: policy-ask}
  - {name: and is paid once approved, pay: {stranger: 1btc}, owner: true, expect: approve}
