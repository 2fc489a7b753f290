"""What a party's data directory knows about the members and their changes.

Start with `known`. The workflows that change the members are in `assent._device.members`.
"""
