# Personal 2-of-3: the home server. It is always on and unattended, so it approves everyday payments automatically,
# tracks the budgets, and makes large ones wait for the offline laptop. Use it with phone.yaml and offline.yaml.
# Copy it, put your own addresses under `lists`, and activate it with `assent policy set home.yaml`.
# docs/reference/policy.md explains every key. An unknown key or an ambiguous value is an error.

schema: 1            # the version of the policy language
name: home
network: regtest     # mainnet, testnet4, signet or regtest; an address of another network is an error
evil_nodes: 1        # the limits hold even if an attacker controls this many nodes (the default)

lists:
  friends:           # paid automatically; `assent policy allow ADDRESS --name bob` adds one
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d
  rescue:            # another wallet of yours, which receives all funds in an emergency
    - bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2

coins:
  frozen:            # `TXID:INDEX`; here, a coin from a dust attack
    - 6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0

baseline:            # applies to every spend and cannot be disabled
  max_inputs: 50
  max_outputs: 10

limits:              # apply to every spend, regardless of tiers and approvals
  amount: {sent: unlimited}      # required; the tiers set the amounts, and only the rescue has no limit
  fee: {max: 50_000sat, min_rate: 0.1sat/vB, max_rate: 100sat/vB, max_share: 10%}
  velocity:          # for the whole wallet; each node enforces its part (half, in a 2-of-3)
    - {window: 24h, count: 40, fees: 0.004btc}

# The first matching tier decides. A spend that matches none is refused.
tiers:
  - name: small      # ten a day at each node; the eleventh falls through to the next tier
    when: {pays_only: [friends, own], sent_up_to: 0.01btc, velocity: {window: 24h, count: 20}}
    then: approve
  - name: larger     # also automatic, because both other nodes ask their owner
    when: {pays_only: [friends, own], sent_up_to: 0.1btc, velocity: {window: 7d, sum: 1btc}}
    then: approve
    notify: true
  - name: largest    # the laptop must sign, and any node's owner has twelve hours to reject
    when: {pays_only: [friends, own], sent_up_to: 1btc}
    limits: {velocity: {window: 30d, sum: 4btc}}
    then: {wait: {delay: 12h}}
    quorum: {roles: [offline]}
    notify: true
  - name: rescue     # any amount, by any two nodes; each asks its owner
    when: {pays_only: [rescue, own]}
    then: ask
    notify: true
  - name: strangers  # recipients in no list; every node asks its owner, so a thief cannot pay them without you
    when: {pays_only: anyone, sent_up_to: 0.1btc}
    then: ask
    notify: true

rescue:              # with your approval, all funds can go there, even while frozen or over budget
  to: rescue
  fee: 200_000sat    # a rescue may cost more than `limits` allow
freeze: {by_others_up_to: 72h}   # how long another node may freeze this one in an emergency, once in 30 days
drills: {a_day: 10}
# proofs: {owner: true, match: true}   # who approves a signed text (`assent prove`); by default you and `change.people`

change:              # tightening is immediate; loosening also needs the phone's owner, and waits a day
  nodes: [phone]
  cooldown: 24h
  cancel: [any-node]

# Test cases. Run them with `assent policy test configs/home.yaml`.
tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: home}
  cases:
    - {name: rent, pay: {friends: 0.01btc}, expect: approve}
    - {name: a car part, pay: {friends: 0.1btc}, expect: approve, quorum: [home, phone]}
    - {name: a car waits, pay: {friends: 1btc}, expect: wait, tag: policy-wait}
    - {name: and needs the laptop, pay: {friends: 1btc}, waited: 12h, expect: refuse, tag: policy-quorum-roles, quorum: [home, phone]}
    - {name: which signs it, pay: {friends: 1btc}, waited: 12h, expect: approve, quorum: [home, offline]}
    - {name: more is refused, pay: {friends: 100_000_001sat}, expect: refuse, tag: policy-tier-sent}
    - {name: a stranger is asked about, pay: {stranger: 0.1btc}, expect: ask, tag: policy-ask}
    - {name: and paid once approved, pay: {stranger: 0.1btc}, owner: true, expect: approve, quorum: [home, phone]}
    - {name: but not more, pay: {stranger: 10_000_001sat}, owner: true, expect: refuse, tag: [policy-destination, policy-tier-sent]}
    - {name: a friend beside a stranger asks, pay: {friends: 10_000sat, stranger: 10_000sat}, expect: ask}
    - {name: everything to the rescue asks, pay: {rescue: 300btc}, expect: ask, tag: policy-ask}
    - {name: and goes once approved, pay: {rescue: 300btc}, owner: true, expect: approve, quorum: [home, offline]}
    - {name: frozen by somebody, pay: {friends: 0.01btc}, frozen: true, expect: refuse, tag: policy-frozen}
    - {name: the rescue while frozen asks, pay: {rescue: 300btc}, change: false, frozen: true, expect: ask, tag: policy-ask}
    - {name: and goes once approved too, pay: {rescue: 300btc}, change: false, frozen: true, owner: true, fee: 200_000sat, expect: approve}
    - {name: but not at any price, pay: {rescue: 300btc}, change: false, frozen: true, owner: true, fee: 200_001sat, expect: refuse, tag: policy-fee-max}
    - {name: and not in part, pay: {rescue: 300btc}, change: true, frozen: true, owner: true, expect: refuse, tag: policy-frozen}
    - name: a month's worth is enough
      pay: {friends: 1btc}
      spent: [{ago: 20d, amount: 1.5btc}]
      expect: refuse
      tag: policy-tier-velocity
    - name: after a large one, the larger ones wait as well
      pay: {friends: 0.1btc}
      spent: [{ago: 2d, amount: 0.6btc}]
      expect: wait
    - name: but the small ones do not
      pay: {friends: 0.01btc}
      spent: [{ago: 2d, amount: 0.6btc}]
      expect: approve
    - {name: a fee beyond all measure, pay: {friends: 0.01btc}, fee: 50_001sat, expect: refuse, tag: [policy-fee-max, policy-fee-rate-max]}
    - name: a coin that must not be touched
      pay: {friends: 10_000sat}
      inputs: ["6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0"]
      expect: refuse
      tag: policy-coin-frozen
