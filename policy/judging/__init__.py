"""Facts and a profile in, a judgement out: rules, conditions, tiers."""
