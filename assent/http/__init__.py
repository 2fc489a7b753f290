"""The wallet service's HTTP API. Only `server`, `app` and `connections` need the extra `http`.

Start with `routes`, the table of all routes, and then `handlers`. The loose modules are the API that programs use
with a token; `public` and `nwc` serve strangers and Nostr apps. Rules about money belong in `assent._client`.
"""
