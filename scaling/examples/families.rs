//! Writes a load of each family as a trace: `families SEED FOLDER`.

use std::fmt::Write;
use std::{env, error::Error, fs, path::Path};

use bravo_scaling::sim::FAMILIES;

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let (Some(seed), Some(folder)) = (args.next(), args.next()) else {
        return Err("families SEED FOLDER".into());
    };
    fs::create_dir_all(&folder)?;
    for family in FAMILIES {
        let (trace, mut csv) = (family.trace(seed.parse()?), String::from("timestamp_s,arrivals\n"));
        for (bin, count) in trace.counts.iter().enumerate() {
            writeln!(csv, "{},{count}", bin as f64 * trace.bin_s)?;
        }
        fs::write(Path::new(&folder).join(format!("{}-{seed}.csv", family.name)), csv)?;
    }
    Ok(())
}
