"""The rules, conditions and tiers that turn a profile and facts into a judgement.

Start with `judge`, and then `layer`. `registry` lists every tag that a reason can cite. The other loose modules are
the facts and the rules, apart from the conditions of `when` and the rules of `lightning`.
"""
