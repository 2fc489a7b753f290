# The everyday devices of one person or a shop. The spare has drawer.yaml.
#
# True threshold: any two of the three devices, or their seed phrases, can spend everything. This policy binds only
# a device that is not stolen. Whoever steals the first device can have another one sign the first two tiers.

schema: 1
name: solo
network: regtest

lists:
  friends:           # known payees; `assent policy allow ADDRESS --name NAME` proposes one to all devices
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above them asks and is not refused

# Budgets are for the whole wallet, and in a 2-of-3 each device signs half. A payment with one input and change costs
# 7_700 sat at 50 sat/vB, so a device signs 6 of them a day as pocket money, or 12 a week to known payees. A thief can
# waste no more than that in fees. A higher fee, or one above the amount sent, falls to the tiers that ask.
# With `counts: unasked`, a payment that you approved uses none of these budgets.
tiers:
  - name: pocket-money
    when:
      pays_only: anyone
      sent_up_to: 200_000sat
      velocity: {window: 24h, sum: 1_000_000sat, fees: 100_000sat, counts: unasked}
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: known
    when:
      pays_only: [friends, own]
      sent_up_to: 0.1btc
      velocity: {window: 7d, sum: 1btc, fees: 200_000sat, counts: unasked}
      fee_up_to: 100_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: larger
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything   # the owner also types the number that the requesting device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# The owner approves it on each signing device.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {match: true}}

# A looser policy waits for two days, in which you can cancel it on any of your devices.
# So does a new payee, from when you approve it on this device.
change: {cooldown: 48h, cancel: [any-node], payees: friends}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: home}
  cases:
    - {name: a coffee, pay: {stranger: 10_000sat}, expect: approve}
    - {name: a new payee, pay: {stranger: 200_001sat}, expect: ask, tag: policy-ask}
    - {name: a new payee is paid once approved, pay: {stranger: 200_001sat}, owner: true, expect: approve}
    - {name: many coffees ask, pay: {stranger: 10_000sat}, spent: [{ago: 2h, amount: 499_000sat}], expect: ask}
    - {name: an approved payment leaves the pocket money, pay: {stranger: 10_000sat}, spent: [{ago: 2h, amount: 1btc, asked: true}], expect: approve}
    - {name: to itself, pay: {own: 0.1btc}, expect: approve}
    - {name: a large payment needs the number, pay: {stranger: 3btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: and is paid with it, pay: {stranger: 3btc}, owner: {number: true}, expect: approve}
    - {name: a coffee at 50 sat/vB, pay: {stranger: 10_000sat}, fee: 7_700sat, expect: approve}
    - {name: a fee spike asks, pay: {own: 0.01btc}, fee: 77_000sat, expect: ask, tag: policy-ask}
    - {name: and is paid once approved, pay: {own: 0.01btc}, owner: true, fee: 77_000sat, expect: approve}
    - {name: a mistaken fee, pay: {stranger: 1btc}, owner: true, fee: 1_000_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: approve}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
