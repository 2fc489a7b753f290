# Enterprise 3-of-5: the rules shared by all of the company's nodes. Each node's file extends this one. Both judge each
# spend and the stricter wins, so a node's file can only tighten it. Keep it next to the node's file, where
# `assent policy set treasury.yaml` finds it.

schema: 1
name: base
network: regtest
zone: Europe/Berlin  # the time zone for days, hours and months
evil_nodes: 1        # one of the five may be malicious, so each node enforces half of a wallet-wide limit (2 of 4)

lists:
  payroll:
    - bcrt1p02nxjxphhqt07yq49y96uvmjfq9gvxvxwruf543tc7vnx7dynffqua2qeq
  suppliers:
    - bcrt1py60twtec6rgntsg608qphvzec9tqj0ch40m5vm62khnafhfusj2sczetqv
    - bcrt1qpzkfkf0usl6dmp2tatykfrg5rrt7re5cm3tygg
  vault:             # the company's other wallet, which receives all funds in a rescue
    - bcrt1qgqsglpcamtvqtjt932gh3f5pggyg2vugjfdd26

coins:
  frozen:            # the reserve; `own/BRANCH/INDEX` means every coin on that address of the wallet
    - own/0/7

baseline:
  max_inputs: 60
  max_outputs: 30

limits:
  amount: {sent: unlimited}      # the tiers set the amounts; only the vault may receive everything
  fee: {max: 200_000sat, min_rate: 0.1sat/vB, max_rate: 150sat/vB, max_share: 1%}
  velocity:
    - {window: 24h, count: 60, fees: 0.02btc}

intents: {from: [desk, spare-desk]}    # each spend must match an unused intent signed by one of these devices

deny:                # outside office hours, only the vault and the wallet itself are paid
  - name: after-hours
    when: {hours: "19:00-07:00"}
    unless: {pays_only: [vault, own]}
  - name: weekend
    when: {days: [sat, sun]}
    unless: {pays_only: [vault, own]}

tiers:
  - name: everyday   # spends beyond 20 BTC a day fall through to the next tier
    when: {pays_only: [payroll, suppliers, own], sent_up_to: 2btc, velocity: {window: 24h, sum: 20btc}}
    limits: {listed_for: 24h}    # a new payee can be paid after one day
    then: approve
    quorum: {never_only: [treasury, operations, cold]}     # the audit or the security node must sign
  - name: large      # needs two treasurers other than the requester, four nodes including audit, and two hours
    when: {pays_only: [payroll, suppliers, own], sent_up_to: 10btc}
    limits: {listed_for: 24h, velocity: {window: 30d, sum: 200btc}}
    then:
      ask: {people: {treasurer: 2}, within: 24h}
      wait: {delay: 2h, cancel: [security]}
    quorum: {nodes: 4, roles: [audit]}
  - name: rescue     # any amount, by any three nodes, after two board members approve and 12 hours pass
    when: {pays_only: [vault, own]}
    then:
      ask: {people: {board: 2}}
      wait: {delay: 12h, cancel: [security, board]}
    notify: true

rescue:              # also while frozen; needs two board members, 12 hours, and each signing node's owner
  to: vault
  fee: 1_000_000sat
  then: {ask: {owner: true, people: {board: 2}}, wait: {delay: 12h, cancel: [security, board]}}
freeze: {by_others_up_to: 72h}

change:              # loosening needs two node owners, two board members and two days; security may cancel
  nodes: [audit, security]
  people: {board: 2}
  cooldown: 48h
  cancel: [security]
  payees: suppliers  # one proposal adds a supplier, or changes amounts, at every node whose own file has these two
  amounts: true

tests:
  wallet: {nodes: [treasury, operations, security, audit, cold], threshold: 3, me: treasury}
  cases:
    - {name: an invoice, pay: {suppliers: 2btc}, listed: 30d, intent: desk, expect: approve, quorum: [treasury, operations, security]}
    - {name: by those who do the business alone, pay: {suppliers: 2btc}, listed: 30d, intent: desk, expect: refuse, tag: policy-quorum-never, quorum: [treasury, operations, cold]}
    - {name: the same on a Saturday, pay: {suppliers: 2btc}, listed: 30d, at: 2027-01-09 12:00, intent: desk, expect: refuse, tag: policy-deny}
    - {name: and at night, pay: {suppliers: 2btc}, listed: 30d, at: 2027-01-04 06:59, intent: desk, expect: refuse, tag: policy-deny}
    - {name: the vault is paid then, pay: {vault: 2btc}, people: {board: 2}, waited: 12h, at: 2027-01-09 23:00, intent: desk, expect: approve}
    - {name: but with no supplier, pay: {vault: 2btc, suppliers: 1btc}, listed: 30d, at: 2027-01-04 19:00, intent: desk, expect: refuse, tag: policy-deny}
    - {name: that nobody meant, pay: {suppliers: 2btc}, listed: 30d, expect: refuse, tag: policy-intent}
    - {name: that was meant otherwise, pay: {suppliers: 2btc}, listed: 30d, intent: {device: desk, pay: {suppliers: 1btc}}, expect: refuse, tag: policy-intent-match}
    - {name: the reserve, pay: {suppliers: 2btc}, listed: 30d, inputs: [own/0/7], intent: desk, expect: refuse, tag: policy-coin-frozen}
    - {name: a payee of today, pay: {suppliers: 2btc}, listed: 23h, intent: desk, expect: refuse, tag: policy-list-age}
    - {name: a large one asks, pay: {suppliers: 10btc}, listed: 30d, intent: desk, expect: wait, tag: policy-wait}
    - name: two treasurers and two hours
      pay: {suppliers: 10btc}
      intent: desk
      listed: 30d
      people: {treasurer: 2}
      waited: 2h
      expect: approve
      quorum: [treasury, operations, security, audit]
    - name: but not without the auditors
      pay: {suppliers: 10btc}
      intent: desk
      listed: 30d
      people: {treasurer: 2}
      waited: 2h
      quorum: [treasury, operations, security, cold]
      expect: refuse
      tag: policy-quorum-roles
    - name: whoever asks never counts
      pay: {suppliers: 10btc}
      intent: desk
      listed: 30d
      client: {name: desk, person: alice, roles: [treasurer]}
      people: {alice: [treasurer], bob: [treasurer]}
      waited: 2h
      expect: ask
      tag: policy-ask-people
    - {name: security cancels, pay: {suppliers: 10btc}, listed: 30d, against: {security: 1}, intent: desk, expect: refuse, tag: policy-wait-cancelled}
    - {name: a full day asks, pay: {suppliers: 2btc}, listed: 30d, spent: [{ago: 5h, amount: 9btc}], intent: desk, expect: wait}
    - {name: more is refused, pay: {suppliers: 1_000_000_001sat}, listed: 30d, intent: desk, expect: refuse, tag: policy-tier-sent}
    - {name: the rescue, pay: {vault: 3_000btc}, people: {board: 2}, waited: 12h, intent: desk, expect: approve, quorum: [operations, security, cold]}
    - {name: a stranger is refused, pay: {stranger: 0.1btc}, people: {board: 2, treasurer: 2}, intent: desk, expect: refuse, tag: policy-destination}
