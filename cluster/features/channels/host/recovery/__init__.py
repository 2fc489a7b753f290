"""What the host does after a loss or a change: of its own role, of a member's records, or of the members.

Start with `succession`. A client's requests for a recovery are answered in
`cluster.features.channels.host.recovering`.
"""
