# The device that is off most of the time: what `assent start` gives the last of three or more. It signs what its owner
# has looked at on its own screen, and nothing else.

schema: 1
name: drawer
network: regtest

limits:
  amount: {sent: unlimited}
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: seen
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

change: {cooldown: 48h}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: offline}
  cases:
    - {name: even a coffee asks, pay: {stranger: 10_000sat}, expect: ask, tag: policy-ask}
    - {name: and goes once approved, pay: {stranger: 10_000sat}, owner: true, expect: approve}
    - {name: all of it wants the number, pay: {stranger: 3btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: a fee beyond all measure, pay: {stranger: 1btc}, owner: true, fee: 100_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: ask}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: ask}
