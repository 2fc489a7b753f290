# Subscriptions, for the home server of a 2-of-3. The owner signs one grant (payee, total, expiry, number of payments),
# and payments under it then need no further approval (docs/guides/write-a-policy.md).

schema: 1
name: subscription
network: regtest

lists:
  subscriptions:
    - bcrt1quvnvlajplw2s5k7mgk8q65hvdqylqswpj9q3yz
    - bcrt1qr8a6p6v4h9u5lskzvgtm7wmjtshsm8hd0u0xnt
  friends:
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d

limits:
  amount: {sent: 0.05btc}
  fee: {max: 20_000sat, min_rate: 0.1sat/vB, max_rate: 50sat/vB, max_share: 5%}
  velocity:
    - {window: 30d, sum: 0.2btc}

tiers:
  - name: subscriptions          # needs a grant; refused once the grant is used up or has expired
    when: {pays_only: subscriptions}
    limits: {sent_up_to: 200_000sat}
    then: grant
  - name: friends                # asks the owner, unless a grant covers the payment
    when: {pays_only: [friends, own]}
    then: ask

change: {cooldown: 24h}

tests:
  - {name: without a grant, pay: {subscriptions: 100_000sat}, owner: true, expect: refuse, tag: policy-grant}
  - name: under a grant
    pay: {subscriptions: 100_000sat}
    grants: [{to: subscriptions, up_to: 1_200_000sat, payments: 12, must_sign: home}]
    wallet: {nodes: [home, phone, offline], threshold: 2, me: home}
    expect: approve
    quorum: [home, phone]
  - name: more than a subscription costs
    pay: {subscriptions: 200_001sat}
    grants: [{to: subscriptions, up_to: 1_200_000sat}]
    expect: refuse
    tag: policy-tier-sent
  - name: what is left of it is too little
    pay: {subscriptions: 100_000sat}
    grants: [{to: subscriptions, up_to: 600_000sat}]
    spent: [{ago: 3d, to: subscriptions, amount: 200_001sat, grant: 1}]
    expect: refuse
    tag: policy-grant-sum
  - name: the fee counts too
    pay: {subscriptions: 100_000sat}
    grants: [{to: subscriptions, up_to: 200_000sat}]
    expect: refuse
    tag: policy-grant-sum
  - name: its last day is over
    pay: {subscriptions: 100_000sat}
    grants: [{to: subscriptions, up_to: 1_200_000sat, expired: true}]
    expect: refuse
    tag: policy-grant-expired
  - name: another payee
    pay: {friends: 100_000sat}
    grants: [{to: subscriptions, up_to: 1_200_000sat}]
    expect: ask
