# Personal 2-of-3: the phone. Its owner is usually at hand, so it can ask. It is easily lost, so it approves little
# automatically and never signs with only the offline laptop: the home server tracks the budgets.

schema: 1
name: phone
network: regtest

lists:
  friends:
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d
  rescue:
    - bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2

coins:
  frozen:            # the same as in home.yaml, so that every quorum includes a node that knows them
    - 6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0

limits:
  amount: {sent: unlimited}
  fee: {max: 30_000sat, min_rate: 0.1sat/vB, max_rate: 60sat/vB, max_share: 5%}
  velocity:
    - {window: 24h, count: 40}

deny:                # unordered; no tier and no approval overrides these
  - name: never-in-one-go
    when: {sent_above: 0.1btc}
    unless: {pays_only: rescue}

tiers:
  - name: small
    when: {pays_only: [friends, own], sent_up_to: 0.01btc, velocity: {window: 24h, count: 20}}
    then: approve
    quorum: {never_only: [phone, offline]}
  - name: by-hand    # an approval is valid for one hour
    when: {pays_only: [friends, own], sent_up_to: 0.1btc}
    then: {ask: {within: 1h}}
    quorum: {never_only: [phone, offline]}
  - name: rescue     # needs the number shown on the requesting device; works without home, in case it is lost
    when: {pays_only: [rescue, own]}
    then: {ask: {match: true}}
  - name: strangers  # recipients that are in no list
    when: {pays_only: anyone, sent_up_to: 0.1btc}
    then: {ask: {within: 1h}}
    quorum: {never_only: [phone, offline]}

rescue: {to: rescue, fee: 200_000sat, then: {ask: {match: true}}}   # all funds can go there even while frozen

# A phone has no chain backend. To write a rule such as `when: {balance_share_above: 10%}`, name nodes that have
# `oracle: true`, each with its 64 hex digits. See docs/reference/policy.md#oracles.
# chain:
#   oracles:
#     home: KEY
#     office: KEY
#     friend: KEY
#   need: 2          # more than half

change: {nodes: [home], cooldown: 24h, cancel: [any-node]}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: phone}
  cases:
    - {name: rent, pay: {friends: 0.01btc}, expect: approve, quorum: [home, phone]}
    - {name: not without home, pay: {friends: 0.01btc}, expect: refuse, tag: policy-quorum-never, quorum: [phone, offline]}
    - {name: a car part asks, pay: {friends: 0.1btc}, expect: ask, tag: policy-ask}
    - {name: and goes once approved, pay: {friends: 0.1btc}, owner: true, expect: approve, quorum: [home, phone]}
    - {name: an approval from two hours ago has expired, pay: {friends: 0.1btc}, owner: {ago: 2h}, expect: ask}
    - {name: nor is there one for a car, pay: {friends: 1btc}, owner: true, expect: refuse, tag: policy-deny}
    - {name: the rescue asks, pay: {rescue: 300btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: by number, pay: {rescue: 300btc}, owner: {number: true}, expect: approve, quorum: [phone, offline]}
    - name: a coin that must not be touched
      pay: {friends: 10_000sat}
      inputs: ["6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0"]
      expect: refuse
      tag: policy-coin-frozen
    - {name: a stranger is asked about, pay: {stranger: 0.1btc}, expect: ask, tag: policy-ask}
    - {name: and paid once approved, pay: {stranger: 0.1btc}, owner: true, expect: approve, quorum: [home, phone]}
    - {name: but never more, pay: {stranger: 10_000_001sat}, owner: true, expect: refuse, tag: policy-deny}
    - {name: the rescue while frozen, pay: {rescue: 300btc}, change: false, frozen: true, owner: {number: true}, expect: approve}
