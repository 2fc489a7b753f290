# The computer and the phone of one person who also has an air-gapped signer. That signer has drawer.yaml.
#
# True threshold: any two of the three devices, or their seed phrases, can spend everything. The tiers bind only
# a device that runs this policy, so keep the seed phrases in different places.

schema: 1
name: tiers
network: regtest

lists:
  friends:           # payees that you can pay by name; the tiers treat them like anyone else
    - own

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # the budgets are in the tiers, so that a payment above one falls to the next tier

# The budgets keep a large payment from being split into smaller ones. Each device allows half of one.
# With `counts: unasked`, that of `larger` leaves out only the payments of `largest`.
tiers:
  - name: small        # a phone still asks its owner
    when:
      pays_only: anyone
      sent_up_to: 200_000sat
      velocity: {window: 24h, count: 10}
      fee_up_to: 50_000sat
      fee_rate_up_to: 200sat/vB
      fee_share_up_to: 100%
    then: approve
  - name: larger
    when:
      pays_only: anyone
      sent_up_to: 10_000_000sat
      velocity: {window: 24h, sum: 40_000_000sat, counts: unasked}
    then: ask
  - name: largest      # if the air-gapped signer is lost, the other two sign after the wait; its refusal ends the wait
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    quorum: {roles: [offline], or_after: 3d}
    notify: true

# `assent rescue` sweeps all coins to an address of another wallet, even while this wallet is frozen.
# Any two devices sign it without a wait, so guard that wallet as well as the air-gapped signer.
# The fee limit is enough for 250 coins at 300 sat/vB.
# rescue:
#   to: ADDRESS
#   fee: 5_000_000sat
#   then: {ask: {match: true}}

# A looser policy or a new member waits as long as the largest tier, so it is no quicker way around the signer.
# So does a new payee, from when you approve it on this device.
change: {cooldown: 3d, cancel: [any-node], payees: friends}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: home}
  cases:
    - {name: a coffee, pay: {stranger: 200_000sat}, quorum: [home, phone], expect: approve}
    - {name: also after a large payment, pay: {stranger: 10_000sat}, spent: [{ago: 2h, amount: 30btc}], quorum: [home, phone], expect: approve}
    - {name: which leaves the budget of larger ones, pay: {stranger: 0.01btc}, spent: [{ago: 2h, amount: 30btc, asked: true}], owner: true, quorum: [home, phone], expect: approve}
    - {name: more asks, pay: {stranger: 200_001sat}, expect: ask, tag: policy-ask}
    - {name: and is paid once approved, pay: {stranger: 0.1btc}, owner: true, quorum: [home, phone], expect: approve}
    - {name: the largest need the signer, pay: {stranger: 10_000_001sat}, owner: {number: true}, quorum: [home, phone], waited: 71h, expect: refuse, tag: policy-quorum-roles}
    - {name: also in parts, pay: {stranger: 0.1btc}, spent: [{ago: 23h, amount: 0.15btc}], owner: {number: true}, quorum: [home, phone], expect: refuse, tag: policy-quorum-roles}
    - {name: with it they are paid at once, pay: {stranger: 30btc}, owner: {number: true}, quorum: [home, offline], expect: approve}
    - {name: and without it after 3 days, pay: {stranger: 30btc}, owner: {number: true}, quorum: [home, phone], waited: 3d, expect: approve}
    - {name: unless it refused, pay: {stranger: 30btc}, owner: {number: true}, waited: 3d, rejected_by: [offline], expect: refuse, tag: policy-quorum-rejected}
    - {name: a fee spike asks, pay: {own: 0.01btc}, fee: 77_000sat, expect: ask, tag: policy-ask}
    - {name: a mistaken fee, pay: {stranger: 1btc}, owner: {number: true}, fee: 1_000_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: approve}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
