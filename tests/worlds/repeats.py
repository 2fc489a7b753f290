"""`ASSENT_STORIES=all` also tells the stories that differ from another only in place, seed or size."""

import os

ALL = os.environ.get("ASSENT_STORIES") == "all"
