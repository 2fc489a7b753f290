# Personal, 2-of-3: the home server. Always on and nobody in front of it, so it says yes to everyday payments by
# itself, keeps the books, and lets large ones wait for the offline laptop. Its set: home.yaml, phone.yaml, offline.yaml.
# Copy it, put your own addresses under `lists`, and give it to the node: `assent policy set home.yaml`.
# Every word used here is explained in docs/policy.md. Whatever is not understood exactly does not load.

schema: 1            # the version of this language
name: home
network: regtest     # mainnet, testnet4, signet or regtest; addresses of another network do not load
evil_nodes: 1        # how many nodes may be in an attacker's hands without the limits failing (the default)

lists:
  friends:           # whom it pays by itself; `assent policy allow ADDRESS --name bob` adds one
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d
  rescue:            # another wallet of yours, where everything goes when this one must be given up
    - bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2

coins:
  frozen:            # `TXID:INDEX`; here a coin that a stranger sent to link our addresses
    - 6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0

baseline:            # runs on every spend; cannot be switched off, only made tighter
  max_inputs: 50
  max_outputs: 10

limits:              # run on every spend as well, whatever a tier says and no matter who says yes
  amount: {sent: unlimited}      # must be spelled: only the rescue is without a limit, the tiers state the others
  fee: {max: 50_000sat, min_rate: 0.1sat/vB, max_rate: 100sat/vB, max_share: 10%}
  velocity:          # for the WALLET; each node enforces its part (in a 2-of-3: half)
    - {window: 24h, count: 40, fees: 0.004btc}

# The first tier that fits decides. What fits none is refused.
tiers:
  - name: small      # ten a day at each node; the eleventh falls through to the next tier
    when: {pays_only: [friends, own], sent_up_to: 0.01btc, velocity: {window: 24h, count: 20}}
    then: approve
  - name: larger     # by itself too, because both others ask their owner
    when: {pays_only: [friends, own], sent_up_to: 0.1btc, velocity: {window: 7d, sum: 1btc}}
    then: approve
    notify: true
  - name: largest    # the laptop must sign, and there are twelve hours to say no at any node
    when: {pays_only: [friends, own], sent_up_to: 1btc}
    limits: {velocity: {window: 30d, sum: 4btc}}
    then: {wait: {delay: 12h}}
    quorum: {roles: [offline]}
    notify: true
  - name: rescue     # any amount, by any two nodes; each asks its owner
    when: {pays_only: [rescue, own]}
    then: ask
    notify: true
  - name: strangers  # whom no list names: every node asks its owner, so nothing goes to a thief's address without you
    when: {pays_only: anyone, sent_up_to: 0.1btc}
    then: ask
    notify: true

rescue:              # while the wallet is frozen too, and whatever the budgets say: all of it there, with your yes
  to: rescue
  fee: 200_000sat    # a rescue may cost more than `limits` allow
freeze: {by_others_up_to: 72h}   # how long another node may stop this one in an emergency, once in 30 days
drills: {a_day: 10}

change:              # tightening is immediate; loosening needs the phone's owner too, and a day to cancel it
  nodes: [phone]
  cooldown: 24h

# Golden cases: `assent policy test configs/home.yaml` judges them.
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
    - {name: and paid with a yes, pay: {stranger: 0.1btc}, owner: true, expect: approve, quorum: [home, phone]}
    - {name: but not more, pay: {stranger: 10_000_001sat}, owner: true, expect: refuse, tag: [policy-destination, policy-tier-sent]}
    - {name: a friend beside a stranger asks, pay: {friends: 10_000sat, stranger: 10_000sat}, expect: ask}
    - {name: everything to the rescue asks, pay: {rescue: 300btc}, expect: ask, tag: policy-ask}
    - {name: and goes with a yes, pay: {rescue: 300btc}, owner: true, expect: approve, quorum: [home, offline]}
    - {name: frozen by somebody, pay: {friends: 0.01btc}, frozen: true, expect: refuse, tag: policy-frozen}
    - {name: the rescue while frozen asks, pay: {rescue: 300btc}, change: false, frozen: true, expect: ask, tag: policy-ask}
    - {name: and goes with a yes too, pay: {rescue: 300btc}, change: false, frozen: true, owner: true, fee: 200_000sat, expect: approve}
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
