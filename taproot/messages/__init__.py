"""Signed messages (BIP 322): which texts a wallet may sign, what it signs for them, and how to verify that.

Start with `message_proofs`. A client asks for such a signature in `assent._client.proofs`.
"""
