"""How many scenarios run that differ from another only in position, scheme, seed or size.

`ASSENT_STORIES` is `few` in the tiers `quick` and `ci`, and `all` in the soak.
"""

import os

ALL = os.environ.get("ASSENT_STORIES") == "all"
FEW = os.environ.get("ASSENT_STORIES") == "few"
