# The spare of a couple: air-gapped or usually switched off. It signs only what its keeper approves on its screen.
#
# True threshold: any two of the three devices, or their seed phrases, can spend everything. So one partner with the
# spare can take all. This policy binds only a device that runs it, so a third party should keep the spare.

schema: 1
name: couple-spare
network: regtest

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # no budget is needed, because every payment asks

# Above pocket money the spare stands in for a partner only after 3 days, and only if neither has rejected the payment.
# A computer counts these days while it runs. An air-gapped signer shows the time that the other devices report.
tiers:
  - name: pocket-money
    when: {pays_only: anyone, sent_up_to: 200_000sat, total_up_to: 300_000sat}
    then: ask
  - name: stand-in     # the keeper also types the number that the requesting device shows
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
change: {nodes: [ann, bob], cooldown: 48h}

tests:
  wallet: {nodes: [ann, bob, spare], threshold: 2, me: spare}
  cases:
    - {name: even a coffee asks, pay: {stranger: 10_000sat}, expect: ask, tag: policy-ask}
    - {name: and is paid once approved, pay: {stranger: 10_000sat}, owner: true, quorum: [ann, spare], expect: approve}
    - {name: more needs the number, pay: {stranger: 200_001sat}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: and waits, pay: {stranger: 200_001sat}, owner: {number: true}, quorum: [ann, spare], waited: 71h, expect: refuse, tag: policy-quorum-roles}
    - {name: for 3 days, pay: {stranger: 3btc}, owner: {number: true}, quorum: [ann, spare], waited: 3d, expect: approve}
    - {name: a rejection ends the wait, pay: {stranger: 3btc}, owner: {number: true}, waited: 3d, rejected_by: [bob], expect: refuse, tag: policy-quorum-rejected}
    - {name: a mistaken fee, pay: {stranger: 1btc}, owner: {number: true}, fee: 1_000_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: ask}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: ask}
