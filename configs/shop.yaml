# A till that holds a share and signs nothing, whoever asks or approves. It shows addresses. The shop set-up does not
# use this policy: its till holds no share. See docs/guides/take-payments-in-a-shop.md.
#
# True threshold: a 2-of-3 with this till is a 2-of-2 of the other nodes, so losing either stops all payments. A thief
# is not bound by this policy: the till's share and any one other can spend everything.

schema: 1
name: shop
network: regtest

receive_only: true

limits:              # required in every policy
  amount: {sent: unlimited}
  velocity: unlimited

change: {nodes: [home, phone], cooldown: 72h}    # letting it sign needs both owners, and then waits for three days

tests:
  wallet: {nodes: [home, phone, shop], threshold: 2, me: shop}
  cases:
    - {name: a stranger, pay: {stranger: 10_000sat}, owner: true, expect: refuse, tag: policy-receive-only}
    - {name: not even to itself, pay: {own: 10_000sat}, owner: true, expect: refuse, tag: policy-receive-only}
