"""Runs `campaign`, which the worker processes must be able to import."""

import sys

from tests.lightning.simulation.campaign import main

sys.exit(main())
