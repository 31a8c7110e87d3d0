"""Starts three nodes and a worker on this machine, and measures runs at them."""

import os
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster import three

HERE = Path(__file__).parent

with tempfile.TemporaryDirectory(dir=os.environ.get("BRAVO_BENCH_DIR")) as folder, three(Path(folder)) as nodes:
    os.environ["BRAVO_SERVER"] = ",".join(nodes)
    worker = subprocess.Popen([sys.executable, HERE / "flows.py"])
    try:
        pids = [str(node.pid) for node in nodes.values()]
        options = [*sys.argv[1:], "--worker", str(worker.pid), "--nodes", *pids]
        subprocess.run([sys.executable, HERE / "load.py", *options], check=True)
    finally:
        # Not killed: the nodes of scripts/package/train.sh write their counts when they exit.
        for process in [worker, *nodes.values()]:
            process.terminate()
            process.wait()
