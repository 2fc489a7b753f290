"""How many scenarios run that differ from another only in position, scheme, seed or size.

`ASSENT_STORIES` is `few` in the tiers `quick` and `ci`, and `all` in the soak.
"""

import os

ALL = os.environ.get("ASSENT_STORIES") == "all"
FEW = os.environ.get("ASSENT_STORIES") == "few"


def few(cases, count=1):
    """Return the first `count` cases with `ASSENT_STORIES=few`, and otherwise all."""
    return cases[:count] if FEW else cases
