"""The policy in force at one node, and everything that a judgement by it rests on."""
