"""`ASSENT_STORIES=all` also runs the scenarios that differ from another only in position, seed or size."""

import os

ALL = os.environ.get("ASSENT_STORIES") == "all"
