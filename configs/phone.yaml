# Personal, 2-of-3: the phone. With its owner all day, so it may ask; easily lost, so it approves little by itself,
# never pays much, and never signs with the offline laptop alone: the home server keeps the books.

schema: 1
name: phone
network: regtest

lists:
  friends:
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d
  rescue:
    - bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2

coins:
  frozen:            # as at home, so that no two nodes sign without one that knows it
    - 6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0

limits:
  amount: {sent: unlimited}
  fee: {max: 30_000sat, min_rate: 0.1sat/vB, max_rate: 60sat/vB, max_share: 5%}
  velocity:
    - {window: 24h, count: 40}

deny:                # the order of these means nothing, and nothing overrides them: not a tier, not a yes
  - name: never-in-one-go
    when: {sent_above: 0.1btc}
    unless: {pays_only: rescue}

tiers:
  - name: small
    when: {pays_only: [friends, own], sent_up_to: 0.01btc, velocity: {window: 24h, count: 20}}
    then: approve
    quorum: {never_only: [phone, offline]}
  - name: by-hand    # a yes is good for an hour
    when: {pays_only: [friends, own], sent_up_to: 0.1btc}
    then: {ask: {within: 1h}}
    quorum: {never_only: [phone, offline]}
  - name: rescue     # with the number that the asking device shows; without home too, should it be gone
    when: {pays_only: [rescue, own]}
    then: {ask: {match: true}}
  - name: strangers  # whom no list names
    when: {pays_only: anyone, sent_up_to: 0.1btc}
    then: {ask: {within: 1h}}
    quorum: {never_only: [phone, offline]}

rescue: {to: rescue, fee: 200_000sat, then: {ask: {match: true}}}   # frozen or not: all of it there, by number

change: {nodes: [home], cooldown: 24h}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: phone}
  cases:
    - {name: rent, pay: {friends: 0.01btc}, expect: approve, quorum: [home, phone]}
    - {name: not without home, pay: {friends: 0.01btc}, expect: refuse, tag: policy-quorum-never, quorum: [phone, offline]}
    - {name: a car part asks, pay: {friends: 0.1btc}, expect: ask, tag: policy-ask}
    - {name: and goes with a yes, pay: {friends: 0.1btc}, owner: true, expect: approve, quorum: [home, phone]}
    - {name: a yes of two hours ago is none, pay: {friends: 0.1btc}, owner: {ago: 2h}, expect: ask}
    - {name: nor is there one for a car, pay: {friends: 1btc}, owner: true, expect: refuse, tag: policy-deny}
    - {name: the rescue asks, pay: {rescue: 300btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: by number, pay: {rescue: 300btc}, owner: {number: true}, expect: approve, quorum: [phone, offline]}
    - name: a coin that must not be touched
      pay: {friends: 10_000sat}
      inputs: ["6ad1b2f8c0f1a34a0d5b8e3c9f27461d8b35e0a7f94c2d6e1b08a3f5c7d9e2b4:0"]
      expect: refuse
      tag: policy-coin-frozen
    - {name: a stranger is asked about, pay: {stranger: 0.1btc}, expect: ask, tag: policy-ask}
    - {name: and paid with a yes, pay: {stranger: 0.1btc}, owner: true, expect: approve, quorum: [home, phone]}
    - {name: but never more, pay: {stranger: 10_000_001sat}, owner: true, expect: refuse, tag: policy-deny}
    - {name: the rescue while frozen, pay: {rescue: 300btc}, change: false, frozen: true, owner: {number: true}, expect: approve}
