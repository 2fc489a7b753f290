"""The commands of a computer that has only a node, and uses the wallet service on the first device.

Start with `paying`. The wallet service's side of these requests is in `assent.phone`.
"""
