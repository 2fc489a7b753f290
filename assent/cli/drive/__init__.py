"""Bundles on the drive that an owner carries across the air gap.

Start with `folder`. The commands that use these modules are mostly in `assent.cli.offline` and
`assent.cli.joining`.
"""
