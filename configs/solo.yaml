# One person, several devices: what `assent start` gives each of them but the last. Pocket money goes to anyone, known
# payees get more, and a new payee of more than that is asked about. `assent policy allow ADDRESS` adds a known one.

schema: 1
name: solo
network: regtest

lists:
  friends:           # whom it pays by itself
    - own

limits:
  amount: {sent: unlimited}      # the tiers say how much goes without a question
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: pocket-money
    when: {pays_only: anyone, sent_up_to: 200_000sat, velocity: {window: 24h, sum: 1_000_000sat}}
    then: approve
  - name: known
    when: {pays_only: [friends, own], sent_up_to: 0.1btc, velocity: {window: 7d, sum: 1btc, fees: 0.01btc}}
    then: approve
  - name: larger
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything   # with the number that the asking device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

change: {cooldown: 48h}          # a looser policy can be cancelled for two days

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: home}
  cases:
    - {name: a coffee, pay: {stranger: 10_000sat}, expect: approve}
    - {name: a new payee, pay: {stranger: 200_001sat}, expect: ask, tag: policy-ask}
    - {name: who is paid once approved, pay: {stranger: 200_001sat}, owner: true, expect: approve}
    - {name: many coffees ask, pay: {stranger: 10_000sat}, spent: [{ago: 2h, amount: 499_000sat}], expect: ask}
    - {name: to itself, pay: {own: 0.1btc}, expect: approve}
    - {name: all of it wants the number, pay: {stranger: 3btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: and goes by it, pay: {stranger: 3btc}, owner: {number: true}, expect: approve}
    - {name: a fee beyond all measure, pay: {stranger: 1btc}, owner: true, fee: 100_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: approve}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
