"""Lists what a node's record log says about payments, policies and members, for `assent node log` and `explain`.

Start with `listing`. The output is in `assent.cli.node_log`, and the lines that a running process logs are in
`assent.log`.
"""
