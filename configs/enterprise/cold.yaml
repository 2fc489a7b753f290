# Enterprise 3-of-5: the node in the vault. It replaces a lost node, and its owner reviews everything that it signs.

schema: 1
name: cold
network: regtest
extends: base

tiers:
  - name: by-hand
    when: {pays_only: [payroll, suppliers, own]}
    then: {ask: {match: true, within: 4h}}
  - name: rescue
    when: {pays_only: [vault, own]}
    then: ask

# A day longer than the base; the base's approvers must still agree.
change: {cooldown: 72h, payees: suppliers, amounts: true}

tests:
  wallet: {nodes: [treasury, operations, security, audit, cold], threshold: 3, me: cold}
  cases:
    - {name: even small invoices ask, pay: {suppliers: 0.5btc}, listed: 30d, intent: desk, expect: ask}
    - {name: by number, pay: {suppliers: 0.5btc}, listed: 30d, owner: {number: true}, intent: desk, expect: approve, quorum: [treasury, security, cold]}
    - {name: not without a control, pay: {suppliers: 0.5btc}, listed: 30d, owner: {number: true}, intent: desk, expect: refuse, tag: policy-quorum-never, quorum: [treasury, operations, cold]}
    - {name: the rescue, pay: {vault: 500btc}, people: {board: 2}, owner: true, waited: 12h, intent: desk, expect: approve, quorum: [operations, audit, cold]}
