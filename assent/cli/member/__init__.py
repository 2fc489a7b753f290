"""`assent member`: the commands that show and change the members of a cluster.

`commands` is the group, and `voting` has the dialogues that its commands share. The workflows are in
`assent._device.members`.
"""
