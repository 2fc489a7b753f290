# Enterprise 3-of-5: the operations node, always online. It pays suppliers automatically, up to a daily limit per
# client, and asks about payroll.

schema: 1
name: operations
network: regtest
extends: base

tiers:
  - name: suppliers
    when: {pays_only: [suppliers, own], sent_up_to: 2btc}
    limits: {velocity: {window: 24h, sum: 10btc, per: initiator}}    # the daily limit for each client
    then: approve
  - name: people-decide
    when: {pays_only: [payroll, suppliers, own], sent_up_to: 5btc}
    then: ask
  - name: rescue
    when: {pays_only: [vault, own]}
    then: ask

change: {cooldown: 48h, payees: suppliers, amounts: true}    # the base's approvers must still agree

tests:
  wallet: {nodes: [treasury, operations, security, audit, cold], threshold: 3, me: operations}
  cases:
    - {name: an invoice, pay: {suppliers: 2btc}, listed: 30d, intent: desk, expect: approve}
    - {name: wages ask, pay: {payroll: 0.5btc}, listed: 30d, intent: desk, expect: ask}
    - {name: a client that paid enough today, pay: {suppliers: 1btc}, listed: 30d, intent: desk, spent: [{ago: 3h, amount: 4.5btc}], expect: refuse, tag: policy-tier-velocity}
    - {name: the rescue at night, pay: {vault: 5btc}, intent: desk, owner: true, people: {board: 2}, waited: 12h, at: 2027-01-09 03:00, expect: approve}
