# Each node of a company with five nodes and three treasurers. Clerks request payments. Known suppliers are paid
# within a budget, and any two treasurers approve everything else, each on a device of their own.
#
# True threshold: any three of the five nodes, or their seed phrases, can spend everything. Treasurers hold no share,
# so their approval binds only the nodes that are not stolen.

schema: 1
name: company
network: regtest

lists:
  suppliers:         # known payees; `assent policy allow ADDRESS --name NAME` on a node or approver proposes one
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 2_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above them asks and is not refused

# Budgets are for the whole wallet, and in a 3-of-5 each node signs half. A payment with one input and change costs
# 7_700 sat at 50 sat/vB, so a node signs 38 of them a week. A thief of one node can waste at most the whole fee
# budget. A higher fee, or one above the amount sent, goes to the treasurers.
# With `counts: unasked`, a payment that they approved uses none of the budget.
tiers:
  - name: usual
    when:
      pays_only: [suppliers, own]
      sent_up_to: 0.5btc
      velocity: {window: 7d, sum: 5btc, fees: 600_000sat, counts: unasked}
      fee_up_to: 200_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: by-two-treasurers
    when: {pays_only: anyone}
    then: {ask: {people: {treasurer: 2}}}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# It needs the owners of the three signing nodes and any one treasurer.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {owner: true, people: {treasurer: 1}}}

# A looser policy needs two treasurers, and then waits for two days. So does a new supplier or amount, but one proposal
# and one consent of each treasurer change every node.
change: {people: {treasurer: 2}, cooldown: 48h, payees: suppliers, amounts: true}

tests:
  wallet: {nodes: [home, office, shop, audit, offline], threshold: 3, me: home}
  cases:
    - {name: to itself, pay: {own: 0.5btc}, expect: approve}
    - {name: an approved payment leaves the budget, pay: {own: 0.5btc}, spent: [{ago: 2h, amount: 9btc, asked: true}], expect: approve}
    - {name: a new payee, pay: {stranger: 10_000sat}, expect: ask, tag: policy-ask-people}
    - {name: by one treasurer, pay: {stranger: 10_000sat}, people: {treasurer: 1}, expect: ask, tag: policy-ask-people}
    - {name: by two, pay: {stranger: 10_000sat}, people: {treasurer: 2}, expect: approve}
    - {name: a fee spike asks, pay: {own: 0.01btc}, fee: 77_000sat, expect: ask, tag: policy-ask-people}
    - {name: and is paid once approved, pay: {own: 0.01btc}, people: {treasurer: 2}, fee: 77_000sat, expect: approve}
    - {name: a mistaken fee, pay: {stranger: 1btc}, people: {treasurer: 2}, fee: 2_000_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: ask}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
