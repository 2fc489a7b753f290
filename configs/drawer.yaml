# The spare: a device that is air-gapped or usually switched off. It signs only what its owner approves on its screen.
#
# True threshold: in a 2-of-3, the spare and any one other device, or their seed phrases, can spend everything. Keep
# it in another place than the everyday devices.

schema: 1
name: drawer
network: regtest

limits:
  amount: {sent: unlimited}
  # These leave enough for a fee spike. A higher fee is taken for a mistake and refused, whoever approves.
  fee: {max: 1_000_000sat, min_rate: 0.1sat/vB, max_rate: 2_000sat/vB, max_share: unlimited}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # no budget is needed, because every payment asks

tiers:
  - name: seen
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
change: {cooldown: 48h, cancel: [any-node]}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: offline}
  cases:
    - {name: even a coffee asks, pay: {stranger: 10_000sat}, expect: ask, tag: policy-ask}
    - {name: and is paid once approved, pay: {stranger: 10_000sat}, owner: true, expect: approve}
    - {name: a large payment needs the number, pay: {stranger: 3btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: a fee spike asks, pay: {own: 0.01btc}, fee: 77_000sat, expect: ask, tag: policy-ask}
    - {name: and its fee is paid once approved, pay: {own: 0.01btc}, owner: true, fee: 77_000sat, expect: approve}
    - {name: a mistaken fee, pay: {stranger: 1btc}, owner: true, fee: 1_000_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: ask}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: ask}
