# The offline laptop of a wallet with two recovery leaves. With one it spends alone after a year of inactivity, with
# the other together with an heir. docs/guides/inheritance.md creates the wallet and explains when each leaf unlocks.

schema: 1
name: inheritance
network: regtest
zone: Europe/Berlin
leaves: [alone, heirs]          # the only recovery leaves that it may sign with
lists:
  new-vault:
    - bcrt1pzfahdtfmx7zflc0dd4eqrrpwan5j2ut6gpfhyxsdxpxasf3dz5sqsja65d
limits:
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 100sat/vB}
  amount: {sent: unlimited}
  velocity: [{window: 24h, count: 4}]
tiers:
  - name: last-resort           # after a year of inactivity: to the new vault, with the owner's approval
    when: {by_leaf: [alone], pays_only: new-vault}
    then: ask
    notify: true
  - name: heirs                 # waits six days, so that an owner who is still alive can reject it
    when: {by_leaf: [heirs]}
    then: {ask: owner, wait: {delay: 6d, expires: 7d}}
    notify: true
  - name: every-day
    when: {recovery: false, pays_only: anyone}
    then: ask
change: {cooldown: 48h}         # needs nobody else's approval, as one day there may be nobody else
tests:
  wallet: {nodes: [home, phone, offline], threshold: 2, me: offline}
  cases:
    - {name: an ordinary payment is asked about, pay: {stranger: 0.1btc}, expect: ask}
    - {name: after a year of silence, pay: {new-vault: 5btc}, leaf: alone, owner: true, expect: approve}
    - {name: but only to the new vault, pay: {stranger: 5btc}, leaf: alone, expect: refuse, tag: policy-destination}
    - {name: the heirs wait six days, pay: {stranger: 5btc}, leaf: heirs, owner: true, expect: wait}
    - {name: and then it is signed, pay: {stranger: 5btc}, leaf: heirs, owner: true, waited: 6d, expect: approve}
    - {name: no other leaf, pay: {new-vault: 1btc}, leaf: other, expect: refuse, tag: policy-leaf}
