# Enterprise 3-of-5: the treasury's node. It prepares payments, knows all payees, and asks its owner about large ones.

schema: 1
name: treasury
network: regtest
extends: base        # the base's rules also apply, and its lists can be used here

tiers:
  - name: planned
    when: {pays_only: [payroll, suppliers, own], sent_up_to: 5btc}
    then: approve
  - name: by-hand
    when: {pays_only: [payroll, suppliers, vault, own]}
    then: ask
    notify: true

change: {cooldown: 48h, payees: suppliers, amounts: true}    # the base's approvers must still agree

tests:
  wallet: {nodes: [treasury, operations, security, audit, cold], threshold: 3, me: treasury}
  cases:
    - {name: an invoice, pay: {suppliers: 2btc}, listed: 30d, intent: desk, expect: approve}
    - {name: above 2 BTC the base asks, pay: {suppliers: 5btc}, listed: 30d, waited: 2h, intent: desk, expect: ask, tag: policy-ask-people}
    - {name: above 5 BTC the owner too, pay: {suppliers: 6btc}, listed: 30d, people: {treasurer: 2}, waited: 2h, intent: desk, expect: ask, tag: policy-ask}
    - {name: all of them, pay: {suppliers: 6btc}, listed: 30d, people: {treasurer: 2}, owner: true, waited: 2h, intent: desk, expect: approve}
    - {name: a stranger is refused, pay: {stranger: 0.1btc}, owner: true, intent: desk, expect: refuse, tag: policy-destination}
