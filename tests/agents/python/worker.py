"""A worker of the module that its argument names, with leases short enough for a test."""

import asyncio
import importlib
import sys

asyncio.run(importlib.import_module(sys.argv[1]).app.work(lease="2s", concurrency=50))
