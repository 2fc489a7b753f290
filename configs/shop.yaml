# A shop's till: a node that shows addresses and helps to verify incoming payments, but never signs, even if approved.
# The owners' other nodes have the profiles that can spend; see docs/howto/take-payments-in-a-shop.md.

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
