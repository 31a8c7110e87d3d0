#!/usr/bin/env python3
"""Fuzzes the decoders, one after the other, and packs what is worth keeping into corpus/. Needs Linux and cargo-fuzz."""

import argparse
import gzip
import io
import os
import re
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
WORK = Path(os.environ.get("BRAVO_FUZZ_DIR", ROOT / "target" / "fuzz"))
TARGETS = sorted(path.name.removesuffix(".tar.gz") for path in HERE.glob("corpus/*.tar.gz"))
# The dictionary of a target is the words of the code that it reaches.
SOURCES = {
    "cron": ["model/src/schedule/cron.rs", "daemon/services/src/schedules/calendar"],
    "csv": ["scaling/src/sim/file"],
    "expression": ["model/src/workflow", "model/tests/same_bytes/expressions.rs"],
    "key": ["api/src/keys.rs", "model/src/filter", "model/src/trace/context.rs"],
    "rest": ["api/src/json", "api/src/convert"],
    "template": ["api/src/template", "api/src/workflow", "api/src/document", "api/src/json/tasks.rs"],
    "yaml": ["client/src/bin/bravo/definition"],
}
# Without a sanitizer libFuzzer sees no single allocation, so the kernel refuses large ones. Stacks are those of tokio.
LIMITED = ["prlimit", f"--data={1 << 30}", f"--stack={2 << 20}", "--core=0"]
# main.rs limits the time for an input.
FLAGS = ["-rss_limit_mb=768", "-timeout=0", "-report_slow_units=100000", "-max_len=4096", "-reload=0"]
# A fuzzer that is asked to end and uses this much more CPU time is stuck in an input.
STUCK_S = 20


@dataclass
class Run:
    """What one run of a target did."""

    cpu_s: float
    executions: int
    edges: int
    found: Path | None


def build() -> Path:
    """Builds the fuzzer, with the versions of the workspace."""
    shutil.copy(ROOT / "Cargo.lock", HERE)
    options = ["--dev", "--sanitizer=none", "--no-cfg-fuzzing", "--codegen-units=16"]
    command = ["cargo", "fuzz", "build", *options, f"--fuzz-dir={HERE}", f"--target-dir={WORK / 'build'}"]
    subprocess.run(command, cwd=ROOT, env={**os.environ, "RUSTC_WRAPPER": str(HERE / "rustc.sh")}, check=True)
    return next(WORK.glob("build/*/debug/decoders"))


def fuzz(program: Path, target: str, cpu_s: float, meanwhile: Callable[[int], None] = lambda _: None) -> Run:
    """Runs a target for so much CPU time, or until it fails. `meanwhile` is called with its process id now and then."""
    inputs, log = unpack(target), WORK / f"{target}.log"
    with tempfile.TemporaryDirectory(dir="/dev/shm") as scratch, log.open("w") as out:
        running, words = Path(scratch, "running"), Path(scratch, "words")
        words.write_text(dictionary(target))
        env = {**os.environ, "BRAVO_FUZZ_TARGET": target, "BRAVO_FUZZ_RUNNING": str(running), "TMPDIR": scratch}
        command = [*LIMITED, str(program), *FLAGS, f"-dict={words}", "-print_final_stats=1", str(inputs)]
        fuzzer = subprocess.Popen(command, cwd=scratch, env=env, stderr=out)
        used = 0.0
        while fuzzer.poll() is None:
            if (used := cpu_seconds(fuzzer.pid)) >= cpu_s:
                fuzzer.send_signal(signal.SIGKILL if used >= cpu_s + STUCK_S else signal.SIGUSR1)
            meanwhile(fuzzer.pid)
            time.sleep(0.5)
        found = Path(shutil.copy(running, WORK / f"{target}.failed")) if fuzzer.returncode else None
    text = log.read_text(errors="replace")
    executions = max(map(int, re.findall(r"(?m)^(?:#|stat::number_of_executed_units: )(\d+)\s", text)), default=0)
    return Run(used, executions, max(map(int, re.findall(r" cov: (\d+)", text)), default=0), found)


def unpack(target: str) -> Path:
    """The folder of a target's inputs: those that are kept, and all that earlier runs added."""
    folder = WORK / "inputs" / target
    if not folder.exists():
        shutil.unpack_archive(HERE / "corpus" / f"{target}.tar.gz", folder)
    return folder


def pack(program: Path, target: str) -> None:
    """Keeps few inputs that reach all the edges that were reached."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as scratch:
        few = Path(scratch, "few")
        few.mkdir()
        merge = ["-set_cover_merge=1", "-use_counters=0", str(few), str(unpack(target))]
        command = [*LIMITED, str(program), *FLAGS, *merge]
        env = {**os.environ, "BRAVO_FUZZ_TARGET": target, "TMPDIR": scratch}
        subprocess.run(command, cwd=scratch, env=env, capture_output=True, check=True)
        inputs = sorted(path.read_bytes() for path in few.iterdir())
    plain = io.BytesIO()
    with tarfile.open(fileobj=plain, mode="w") as archive:
        for number, data in enumerate(inputs):
            entry = tarfile.TarInfo(str(number))
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    (HERE / "corpus" / f"{target}.tar.gz").write_bytes(gzip.compress(plain.getvalue(), mtime=0))


def dictionary(target: str) -> str:
    """Short strings and names of fields in a target's sources, and repetitions: see targets/input.rs."""
    words = {bytes([0xFE, 0xFD, length, power]) for length in (1, 2, 3, 4, 8) for power in (7, 15)}
    for source in SOURCES.get(target, []):
        for file in [ROOT / source] if source.endswith(".rs") else (ROOT / source).rglob("*.rs"):
            code = file.read_bytes()
            words.update(re.findall(rb'"([^"\s\\]{1,24})"', code), re.findall(rb"\| ?[a-z]{3,12}\b", code))
            words.update(b'"%s":' % field for field in re.findall(rb"(?m)^    pub (\w+):", code))
    return "".join('"' + "".join(f"\\x{byte:02x}" for byte in word) + '"\n' for word in sorted(words))


def cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("targets", nargs="*", metavar="TARGET", help=f"all, or some of {', '.join(TARGETS)}")
    parser.add_argument("--minutes", type=float, default=10, help="CPU minutes for each target (10)")
    asked = parser.parse_args()
    if unknown := set(asked.targets) - set(TARGETS):
        parser.error(f"there is no target {', '.join(unknown)}")
    program, failed = build(), False
    for target in asked.targets or TARGETS:
        run = fuzz(program, target, asked.minutes * 60)
        print(f"{target}: {run.cpu_s:.0f} CPU s, {run.executions} executions, {run.edges} edges", flush=True)
        if run.found:
            print(f"  FAILED, see {WORK / target}.log. Again: BRAVO_FUZZ_TARGET={target} {program} {run.found}")
            failed = True
        else:
            pack(program, target)
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
