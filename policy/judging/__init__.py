"""The rules, conditions and tiers that turn a profile and facts into a judgement."""
