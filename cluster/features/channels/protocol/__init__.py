"""What the members, the host and the clients of a channel wallet share.

The messages between the host and the members are in `members`, and those with clients are in `clients`. The loose
modules are rules and messages that several of these parties need. The messages between Lightning peers are in
`lightning.wire`.
"""
