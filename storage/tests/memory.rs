//! What went to the engine has left memory. The only test of its program, since it reads the memory of the process.
#![cfg(target_os = "linux")]

use bravo_model::{Key, Value};
use bravo_storage::state::Engines;

const WRITTEN_MIB: usize = 192;

#[test]
fn the_engine_keeps_little_of_what_is_written_to_it_and_read_in_no_order() {
    for page_bytes in [60_000, 2_000] {
        let dir = tempfile::tempdir().unwrap();
        let engines = Engines::open(dir.path()).unwrap();
        let (engine, page) = (engines.engine(1).unwrap(), Value::from(vec![7; page_bytes]));
        let pages = (WRITTEN_MIB << 20) / page_bytes;
        let key = |number: usize| Key::new(&(number % pages).to_be_bytes());
        for number in 0..pages {
            engine.batch(&[(key(number), Some(page.clone()))], 1).unwrap();
        }
        for number in 0..pages.min(30_000) {
            assert_eq!(engine.get(&key(number * 7_919)).unwrap().as_ref(), Some(&page));
        }
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let peak = status.split_whitespace().skip_while(|word| *word != "VmHWM:").nth(1).unwrap();
        let peak_mib = peak.parse::<usize>().unwrap() >> 10;
        println!("pages of {page_bytes} bytes: {peak_mib} MiB");
        assert!(peak_mib < WRITTEN_MIB / 2);
    }
}
