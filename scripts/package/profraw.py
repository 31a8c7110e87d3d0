"""Rewrites files of counts from LLVM 23 so that llvm-profdata 22 reads them: profraw.py FILE...

Format 11 differs from format 10 by "uniform" counters, of which Rust's programs have none. They have three fields in
the header, and one in the record of each function.
"""

import struct
import sys
from pathlib import Path

MAGIC = b"\x81rforpl\xff"
# Magic, format, flags, bytes of build ids, functions, five sizes, three fields of uniform counters, and the rest.
HEADER = struct.Struct("<8sII Q Q 40s Q16s 56s")
# A function's two hashes, where its counters are, where its uniform ones are, and the rest.
FUNCTION = struct.Struct("<16s q 8x 40s")
OLD_HEADER = struct.Struct("<8sII Q Q 40s 56s")
OLD_FUNCTION = struct.Struct("<16s q 40s")


def in_format_10(counts: bytes) -> bytes:
    magic, version, flags, id_bytes, functions, sizes, uniform, _, rest = HEADER.unpack_from(counts)
    if (magic, version, uniform) != (MAGIC, 11, 0):
        raise ValueError("these are no counts of a 64-bit program in format 11, or some are uniform")
    first = HEADER.size + id_bytes
    end = first + functions * FUNCTION.size
    parts = [OLD_HEADER.pack(magic, 10, flags, id_bytes, functions, sizes, rest), counts[HEADER.size : first]]
    for number, (hashes, counters, more) in enumerate(FUNCTION.iter_unpack(counts[first:end])):
        # Counters are named by their distance from the record, which moves with the size of those before it.
        parts.append(OLD_FUNCTION.pack(hashes, counters + number * (FUNCTION.size - OLD_FUNCTION.size), more))
    return b"".join([*parts, counts[end:]])


if __name__ == "__main__":
    for file in map(Path, sys.argv[1:]):
        file.write_bytes(in_format_10(file.read_bytes()))
