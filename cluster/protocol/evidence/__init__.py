"""Evidence of misbehaviour: signed messages that anyone can verify offline."""
