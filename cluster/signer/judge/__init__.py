"""Policy evaluation at a node, and the state that it needs: profiles, spending history, clock and freezes.

Start with `judgement`, the interface, and then `policy_judge`. The rules themselves are in `policy.judging`.
"""
