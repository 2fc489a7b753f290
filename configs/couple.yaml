# The device of each partner in a couple. The spare has couple-spare.yaml.
#
# True threshold: any two of the three devices, or their seed phrases, can spend everything. So one partner with the
# spare can take all. This policy binds only a device that runs it, so a third party should keep the spare.

schema: 1
name: couple
network: regtest

lists:
  friends:           # known payees; `assent policy allow ADDRESS --name NAME` proposes one to both partners
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above them asks and is not refused

# In a 2-of-3 each device signs half of a budget, and both partners' devices sign every unattended payment. So pocket
# money is 500_000 sat a day for the two together, of which 50_000 sat may be fees, and known payees get 0.1 btc in
# 30 days. A higher fee, or one above the amount sent, falls to the tier that asks.
# With `counts: unasked`, a payment that you approved uses none of these budgets.
#
# Above pocket money the two partners sign, or after 3 days one of them and the spare. Either partner's rejection
# ends the wait. `roles` and `change` name the partners' devices.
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
      sent_up_to: 0.02btc
      velocity: {window: 30d, sum: 0.2btc, fees: 400_000sat, counts: unasked}
      fee_up_to: 100_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
    quorum: {roles: [ann, bob], or_after: 3d}
  - name: together     # the owner also types the number that the requesting device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    quorum: {roles: [ann, bob], or_after: 3d}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# Any two devices sign it without a wait, so choose a wallet that both partners trust.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {match: true}}

# A looser policy takes both partners' consent, and two days. A change of members without one of them takes 14 days.
# A new payee needs the same as a looser policy, but one proposal changes both devices.
change: {nodes: [ann, bob], cooldown: 48h, payees: friends}

tests:
  wallet: {nodes: [ann, bob, spare], threshold: 2, me: ann}
  cases:
    - {name: a coffee, pay: {stranger: 10_000sat}, expect: approve}
    - {name: pocket money up to the last satoshi, pay: {stranger: 99_000sat}, fee: 1_000sat, spent: [{ago: 2h, amount: 399_700sat}], expect: approve}
    - {name: and no more, pay: {stranger: 99_001sat}, fee: 1_000sat, spent: [{ago: 2h, amount: 399_700sat}], expect: ask}
    - {name: an approved payment leaves it, pay: {stranger: 10_000sat}, spent: [{ago: 2h, amount: 1btc, asked: true}], expect: approve}
    - {name: a car asks, pay: {stranger: 0.5btc}, expect: ask, tag: policy-ask}
    - {name: and needs the number, pay: {stranger: 0.5btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: the partners pay at once, pay: {stranger: 0.5btc}, owner: {number: true}, quorum: [ann, bob], expect: approve}
    - {name: the spare cannot stand in yet, pay: {stranger: 0.5btc}, owner: {number: true}, quorum: [ann, spare], waited: 71h, expect: refuse, tag: policy-quorum-roles}
    - {name: but can after 3 days, pay: {stranger: 0.5btc}, owner: {number: true}, quorum: [ann, spare], waited: 3d, expect: approve}
    - {name: unless the other partner rejects it, pay: {stranger: 0.5btc}, owner: {number: true}, waited: 3d, rejected_by: [bob], expect: refuse, tag: policy-quorum-rejected}
    - {name: to itself, pay: {own: 0.01btc}, quorum: [ann, bob], expect: approve}
    - {name: a fee spike asks, pay: {own: 0.01btc}, fee: 77_000sat, expect: ask, tag: policy-ask}
    - {name: and is paid once approved, pay: {own: 0.01btc}, owner: {number: true}, fee: 77_000sat, expect: approve}
    - {name: a mistaken fee, pay: {stranger: 1btc}, owner: {number: true}, fee: 1_000_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: approve}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
