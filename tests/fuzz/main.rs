//! Hands libFuzzer's inputs to the target that `BRAVO_FUZZ_TARGET` names. One program serves all, since linking is slow.

#![no_main]

mod targets;

use std::env;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;

use rustix::time::{ClockId, clock_gettime};

/// CPU time for one input, in code that is hardly optimised. libFuzzer's own limit goes by the wall clock, and so fails on a
/// busy machine.
const INPUT_SECONDS_MAX: i64 = 5;

static TARGET: LazyLock<targets::Target> = LazyLock::new(|| {
    let name = env::var("BRAVO_FUZZ_TARGET").expect("BRAVO_FUZZ_TARGET names a target");
    targets::ALL.iter().find(|(known, _)| *known == name).expect("there is such a target").1
});

/// Holds the input that runs: libFuzzer cannot save one that overflows the stack or never ends.
static RUNNING: LazyLock<Option<File>> =
    LazyLock::new(|| env::var_os("BRAVO_FUZZ_RUNNING").map(|path| File::create(path).expect("it can be created")));

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    if let Some(file) = &*RUNNING {
        file.write_all_at(input, 0).and_then(|()| file.set_len(input.len() as u64)).expect("it can be written");
    }
    let began = clock_gettime(ClockId::ProcessCPUTime);
    targets::run(*TARGET, input);
    let took = clock_gettime(ClockId::ProcessCPUTime) - began;
    assert!(took.tv_sec < INPUT_SECONDS_MAX, "one input took {} s", took.tv_sec);
});
