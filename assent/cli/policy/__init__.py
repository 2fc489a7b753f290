"""The `assent policy` commands.

The group is in `in_force`. The workflows are in `assent._device.policies`, and the analyses are in the top-level
package `policy`.
"""
