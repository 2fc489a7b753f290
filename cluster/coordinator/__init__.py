"""The machine that carries letters and gathers quorums. It knows no secret and no policy."""
