# Two people, one wallet: what `assent start --set-up couple` gives each device but the last. Pocket money goes by
# itself. Whatever is more goes when both say yes, each on their own device, no matter who is paid.

schema: 1
name: couple
network: regtest

lists:
  friends:           # known payees, whom `assent policy allow ADDRESS` adds to at each device
    - own

limits:
  amount: {sent: unlimited}
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: pocket-money
    when: {pays_only: anyone, sent_up_to: 200_000sat, velocity: {window: 24h, sum: 1_000_000sat}}
    then: approve
  - name: known
    when: {pays_only: [friends, own], sent_up_to: 0.02btc, velocity: {window: 30d, sum: 0.2btc, fees: 0.01btc}}
    then: approve
  - name: together
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

change: {cooldown: 48h}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: home}
  cases:
    - {name: a coffee, pay: {stranger: 10_000sat}, expect: approve}
    - {name: a car asks both, pay: {stranger: 0.5btc}, expect: ask, tag: policy-ask}
    - {name: approval alone is not enough, pay: {stranger: 0.5btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: and goes by the number, pay: {stranger: 0.5btc}, owner: {number: true}, expect: approve}
    - {name: a fee beyond all measure, pay: {stranger: 1btc}, owner: {number: true}, fee: 100_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: approve}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
