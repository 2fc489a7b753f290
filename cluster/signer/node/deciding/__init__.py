"""How a node takes a request, evaluates it against its policy, and applies the replies of people and peers.

Start with `intake`, and then `verdicts`. The policy is applied in `cluster.signer.judge`.
"""
