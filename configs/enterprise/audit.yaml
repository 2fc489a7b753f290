# Enterprise 3-of-5: the auditors' node. It approves only expected payments and never asks its owner, because a person
# can be pressured into approving.

schema: 1
name: audit
network: regtest
extends: base

tiers:
  - name: wages      # a separate tier, so that nobody's monthly wage can be paid twice
    when: {pays_only: payroll}
    limits: {velocity: {window: month, sum: 8btc, per: recipient}}
    then: approve
  - name: invoices
    when: {pays_only: [suppliers, own]}
    then: approve
  - name: rescue
    when: {pays_only: [vault, own]}
    then: approve

# A day longer than the base; the base's approvers must still agree.
change: {cooldown: 72h, payees: suppliers, amounts: true}

tests:
  wallet: {nodes: [treasury, operations, security, audit, cold], threshold: 3, me: audit}
  cases:
    - {name: an invoice, pay: {suppliers: 2btc}, listed: 30d, intent: desk, expect: approve}
    - {name: a large one, pay: {suppliers: 10btc}, listed: 30d, people: {treasurer: 2}, waited: 2h, intent: desk, expect: approve, quorum: [treasury, security, audit, cold]}
    - {name: wages, pay: {payroll: 2btc}, listed: 30d, intent: desk, expect: approve}
    - {name: and wages again, pay: {payroll: 2btc}, listed: 30d, at: 2027-01-20 12:00, spent: [{ago: 10d, to: payroll, amount: 2.1btc}], intent: desk, expect: refuse, tag: policy-tier-velocity}
    - {name: but not of last month, pay: {payroll: 2btc}, listed: 30d, at: 2027-01-20 12:00, spent: [{ago: 25d, to: payroll, amount: 2.1btc}], intent: desk, expect: approve}
    - {name: wages in an invoice, pay: {suppliers: 1btc, payroll: 1btc}, listed: 30d, intent: desk, expect: refuse, tag: policy-destination}
    - {name: the rescue, pay: {vault: 500btc}, people: {board: 2}, waited: 12h, intent: desk, expect: approve}
