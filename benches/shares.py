"""Where the processor's time of three nodes goes, by the names of the symbols that `perf` finds. Needs Linux, and root.

python3 benches/shares.py FOLDER_OF_PROGRAMS [--seconds N] [--only LOAD ...] [--port N]
"""

import argparse
import re
import subprocess
from collections import Counter
from contextlib import ExitStack
from pathlib import Path

from against import LOADS
from cluster import Cluster
from turns import PATIENT

# The first pattern that fits counts.
KERNEL = {
    "allocator, copies and page faults": r"clear_page|page_fault|mm_fault|user_addr_fault|anonymous_page|madvise|zap_",
    "the rest of the kernel: network, disk, threads": r"",
}
PROGRAM = {
    "allocator, copies and page faults": r"^_?mi_|^__mem(move|cpy|set)|__rust_(de|re)?alloc|raw_vec",
    "checksums and compression": r"crc32c|blake3|ZSTD|HUF_|FSE_|HIST_|XXH",
    "encoding and decoding": r"serde|postcard|prost|bravo_api|codec",
    "finding and moving rows in memory, on three replicas": r"bravo_storage::(state|snapshot)|sled::",
    "the model's rules": r"bravo_model",
    "Raft, the log, QUIC and TLS": r"openraft|bravo_cluster|bravo_storage|quinn|rustls|ring_core|ring::|aes|gcm",
    "gateway, runtime and the rest": r"",
}


def samples(programs: Path, load: str, seconds: int, port: int) -> Counter[str]:
    with ExitStack() as stack:
        cluster = Cluster(programs, port, 3, stack, PATIENT)
        data = str(cluster.folder / "perf.data")
        bench = [str(programs / "bravo"), "bench", "--server", ",".join(cluster.urls.values())]
        bench += ["--seconds", str(seconds), *LOADS[load].split()]
        # Of all processes: spare threads end within milliseconds, and `-p` may lose track of them.
        subprocess.run(["perf", "record", "-a", "-e", "cpu-clock", "-o", data, *bench], check=True, capture_output=True)
        pids = ",".join(str(node.pid) for node in cluster.nodes.values())
        lines = subprocess.check_output(["perf", "script", "-i", data, "--pid", pids, "-F", "ip,sym"], text=True)
    return Counter(map(part_of, lines.splitlines()))


def part_of(sample: str) -> str:
    address, _, symbol = sample.strip().partition(" ")
    parts = KERNEL if int(address, 16) >> 63 else PROGRAM
    return next(part for part, pattern in parts.items() if re.search(pattern, symbol))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--only", nargs="+", choices=LOADS, default=["batches", "single", "rest", "rate"])
    parser.add_argument("--port", type=int, default=17700)
    args = parser.parse_args()
    for load in args.only:
        found = samples(args.programs.resolve(), load, args.seconds, args.port)
        for part, count in found.most_common():
            print(f"{load}: {count / found.total():4.0%} {part}", flush=True)


if __name__ == "__main__":
    main()
