# Personal 2-of-3: the offline laptop, air-gapped or usually off. It signs only what its owner approves on its screen.

schema: 1
name: offline
network: regtest

lists:
  friends:
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d
  rescue:
    - bcrt1qsf800p6p285u338hc0yzr589mftr5s9m9wknx2

baseline:
  max_inputs: 100
  min_output: 1_000sat           # smaller outputs cost more to spend than they are worth

limits:
  amount: {sent: unlimited}
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 100sat/vB, max_share: 2%}
  velocity: unlimited            # an air-gapped signer has no clock; home, which must sign too, keeps the budgets

tiers:
  - name: known-places
    when: {pays_only: [friends, own], sent_up_to: 1btc}
    limits: {total_up_to: 1.001btc}        # a spend that matches the tier and exceeds this is refused
    then: ask
    quorum: {never_only: [phone, offline]}
  - name: rescue
    when: {pays_only: [rescue, own]}
    then: {ask: {match: true}}
  - name: strangers  # recipients that are in no list
    when: {pays_only: anyone, sent_up_to: 0.1btc}
    then: ask
    quorum: {never_only: [phone, offline]}

rescue: {to: rescue, fee: 200_000sat, then: {ask: {match: true}}}   # all funds can go there even while frozen

change: {nodes: [home], cooldown: 48h, cancel: [any-node]}

tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: offline}
  cases:
    - {name: even rent asks, pay: {friends: 0.01btc}, expect: ask}
    - {name: and goes once approved, pay: {friends: 0.01btc}, owner: true, expect: approve, quorum: [home, offline]}
    - {name: not without home, pay: {friends: 0.01btc}, owner: true, expect: refuse, tag: policy-quorum-never, quorum: [phone, offline]}
    - {name: the largest there is, pay: {friends: 1btc}, owner: true, expect: approve, quorum: [home, offline]}
    - {name: one satoshi more, pay: {friends: 100_000_001sat}, owner: true, expect: refuse, tag: policy-tier-sent}
    - {name: the rescue wants the number, pay: {rescue: 300btc}, owner: true, expect: ask, tag: policy-ask-number}
    - {name: home is not needed for it, pay: {rescue: 300btc}, owner: {number: true}, expect: approve, quorum: [phone, offline]}
    - {name: a stranger is asked about, pay: {stranger: 0.1btc}, expect: ask, tag: policy-ask}
    - {name: and paid once approved, pay: {stranger: 0.1btc}, owner: true, expect: approve, quorum: [home, offline]}
    - {name: but not more, pay: {stranger: 10_000_001sat}, owner: true, expect: refuse, tag: [policy-destination, policy-tier-sent]}
    - {name: a crumb, pay: {friends: 999sat}, owner: true, rate: 1sat/vB, expect: refuse, tag: policy-dust}
    - {name: the rescue while frozen, pay: {rescue: 300btc}, change: false, frozen: true, owner: {number: true}, expect: approve}
