# A company: what `assent start --set-up company` gives each device. Known payees get what is usual. Two treasurers say
# yes to anything else, each on a device of their own.

schema: 1
name: company
network: regtest

lists:
  suppliers:         # known payees, whom `assent policy allow ADDRESS` adds to at each device
    - own

limits:
  amount: {sent: unlimited}
  fee: {max: 200_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: usual
    when: {pays_only: [suppliers, own], sent_up_to: 0.5btc, velocity: {window: 7d, sum: 5btc, fees: 0.05btc}}
    then: approve
  - name: by-two-treasurers
    when: {pays_only: anyone}
    then: {ask: {people: {treasurer: 2}, within: 24h}}
    notify: true

change: {people: {treasurer: 2}, cooldown: 48h}

tests:
  wallet: {nodes: [home, office, shop, audit, offline], threshold: 3, me: home}
  cases:
    - {name: to itself, pay: {own: 0.5btc}, expect: approve}
    - {name: a new payee, pay: {stranger: 10_000sat}, expect: ask, tag: policy-ask-people}
    - {name: by one treasurer, pay: {stranger: 10_000sat}, people: {treasurer: 1}, expect: ask, tag: policy-ask-people}
    - {name: by two, pay: {stranger: 10_000sat}, people: {treasurer: 2}, expect: approve}
    - {name: a fee beyond all measure, pay: {stranger: 5btc}, people: {treasurer: 2}, fee: 200_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - {name: an invoice, pay: {invoices: 50_400sat}, swap: {fee: 400sat, timeout: 7d}, expect: ask}
    - {name: its refund, pay: {own: 50_000sat}, refund: true, expect: approve}
