"""The coordinator, which relays messages and assembles signing quorums. It holds no wallet secret and no policy."""
