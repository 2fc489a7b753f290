# The till of a shop: a node that shows addresses, helps to prove what came in, and signs nothing, no matter who asks and
# no matter who says yes. The owners' other nodes carry the profiles that can spend; see docs/howto/receive-only-shop.md.

schema: 1
name: shop
network: regtest

receive_only: true

limits:              # these have to be written or spelled out, even here
  amount: {sent: unlimited}
  velocity: unlimited

change: {nodes: [home, phone], cooldown: 72h}    # to let it spend, both owners must agree, and have three days to cancel

tests:
  wallet: {nodes: [home, phone, shop], threshold: 2, me: shop}
  cases:
    - {name: a stranger, pay: {stranger: 10_000sat}, owner: true, expect: refuse, tag: policy-receive-only}
    - {name: not even to itself, pay: {own: 10_000sat}, owner: true, expect: refuse, tag: policy-receive-only}
