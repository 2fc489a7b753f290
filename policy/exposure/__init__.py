"""Analysis of a wallet's policies together: who can sign what, and the worst-case loss.

Start with `survey`, which is behind `assent policy who-can`. The losses here are stolen amounts;
`policy.linting.losses` finds which lost devices lock a wallet.
"""
