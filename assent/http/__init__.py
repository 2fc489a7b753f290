"""The wallet service's HTTP API. Only `server`, `app` and `connections` need the extra `http`."""
