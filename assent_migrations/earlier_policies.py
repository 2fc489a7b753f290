"""The ready policies of releases 0.2 to 0.5, without their test cases.

Existing nodes hold them. They are recognised by their exact text, so never edit them.
"""

# ruff: noqa: E501
from __future__ import annotations

from collections.abc import Mapping

__all__ = ["EARLIER_POLICIES", "EARLIER_SET_UPS"]

EARLIER_SET_UPS: Mapping[str, tuple[str, str]] = {
    "solo": ("solo", "drawer"),
    "couple": ("couple", "drawer"),
    "company": ("company", "company"),
    "shop": ("solo", "shop"),
}
"""The policies that each set-up assigned: the default, and the one for the last of three or more nodes."""

_SOLO = """\
# One person, several devices: what `assent start` gives each of them but the last. Pocket money goes to anyone, known
# payees get more, and a new payee of more than that is asked about. `assent policy allow ADDRESS` adds a known one.

schema: 1
name: solo
network: regtest

lists:
  friends:           # whom it pays by itself
    - own

limits:
  amount: {sent: unlimited}      # the tiers say how much goes without a question
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: pocket-money
    when: {pays_only: anyone, sent_up_to: 200_000sat, velocity: {window: 24h, sum: 1_000_000sat}}
    then: approve
  - name: known
    when: {pays_only: [friends, own], sent_up_to: 0.1btc, velocity: {window: 7d, sum: 1btc, fees: 0.01btc}}
    then: approve
  - name: larger
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything   # with the number that the asking device shows
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

change: {cooldown: 48h}          # a looser policy can be cancelled for two days
"""

_DRAWER = """\
# The device that is off most of the time: what `assent start` gives the last of three or more. It signs what its owner
# has looked at on its own screen, and nothing else.

schema: 1
name: drawer
network: regtest

limits:
  amount: {sent: unlimited}
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: seen
    when: {pays_only: anyone, sent_up_to: 1btc}
    then: ask
  - name: everything
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

change: {cooldown: 48h}
"""

_COUPLE = """\
# Two people, one wallet: what `assent start --set-up couple` gives each device but the last. Pocket money goes by
# itself. Whatever is more goes when both say yes, each on their own device, no matter who is paid.

schema: 1
name: couple
network: regtest

lists:
  friends:           # known payees, whom `assent policy allow ADDRESS` adds to at each device
    - own

limits:
  amount: {sent: unlimited}
  fee: {max: 100_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: pocket-money
    when: {pays_only: anyone, sent_up_to: 200_000sat, velocity: {window: 24h, sum: 1_000_000sat}}
    then: approve
  - name: known
    when: {pays_only: [friends, own], sent_up_to: 0.02btc, velocity: {window: 30d, sum: 0.2btc, fees: 0.01btc}}
    then: approve
  - name: together
    when: {pays_only: anyone}
    then: {ask: {match: true}}
    notify: true

change: {cooldown: 48h}
"""

_COMPANY = """\
# A company: what `assent start --set-up company` gives each device. Known payees get what is usual. Two treasurers say
# yes to anything else, each on a device of their own.

schema: 1
name: company
network: regtest

lists:
  suppliers:         # known payees, whom `assent policy allow ADDRESS` adds to at each device
    - own

limits:
  amount: {sent: unlimited}
  fee: {max: 200_000sat, min_rate: 0.1sat/vB, max_rate: 200sat/vB, max_share: 50%}
  swaps: {fee: 20_000sat, fee_share: 5%, timeout: 14d, open: 10}   # Lightning invoices are paid like addresses
  velocity: unlimited            # what goes without a question is limited below; so a device made anew can ask at once

tiers:
  - name: usual
    when: {pays_only: [suppliers, own], sent_up_to: 0.5btc, velocity: {window: 7d, sum: 5btc, fees: 0.05btc}}
    then: approve
  - name: by-two-treasurers
    when: {pays_only: anyone}
    then: {ask: {people: {treasurer: 2}, within: 24h}}
    notify: true

change: {people: {treasurer: 2}, cooldown: 48h}
"""

_SHOP = """\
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
"""

EARLIER_POLICIES: Mapping[str, str] = {
    "solo": _SOLO,
    "drawer": _DRAWER,
    "couple": _COUPLE,
    "company": _COMPANY,
    "shop": _SHOP,
}
"""The text of each policy, by name."""
