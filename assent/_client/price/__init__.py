"""The optional price of bitcoin in another currency. It is only shown, and is no input to anything signed.

`source` reads the owner's choice of a server, and `cache` keeps the last price.
"""

from assent._client.price.cache import current_price
from assent._client.price.fetching import Price

__all__ = ["Price", "current_price"]
