"""Keeps a client's record log in a state store, so that a standby can take over. It is loaded only with a store.

Start with `remote`, and then `uploading` and `downloading`. The kinds of store are in `cluster.io.state_store`, and
a change of the store or the writer is in `assent._client.takeover`.
"""
