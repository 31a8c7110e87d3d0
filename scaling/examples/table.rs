//! Prints late jobs and cost beside the rule of Kubernetes, as means of the seeds 1 to `SEEDS`: `table SEEDS work`,
//! `table SEEDS judged` or `table SEEDS TRACE.csv...`. The last column is the cost of the dearest seed.

use std::{env, error::Error, fs, path::Path};

use bravo_scaling::sim::{Backtest, FAMILIES, JUDGED_FROM, Making, Trace, backtest};

/// Late jobs in percent, of Kubernetes, hindsight and Bravo, and the logarithm of the relative cost.
type Row = [f64; 4];

fn mean(rows: &[Row]) -> Row {
    std::array::from_fn(|i| rows.iter().map(|row| row[i]).sum::<f64>() / rows.len() as f64)
}

fn row(name: &str, seeds: u64, trace: impl Fn(u64) -> Trace) -> Result<Row, Box<dyn Error>> {
    let mut rows = Vec::new();
    for seed in 1..=seeds {
        let report =
            backtest(&trace(seed), &Backtest { making: Making { seed, ..Making::default() }, ..Backtest::default() })?;
        let late = [&report.reactive, &report.clairvoyant, &report.ours].map(|score| score.late_fraction() * 100.0);
        rows.push([late[0], late[1], late[2], report.cost_ratio().ln()]);
    }
    let [theirs, best, ours, cost] = mean(&rows);
    let dearest = rows.iter().map(|row| row[3].exp()).fold(0.0, f64::max);
    println!("| {name} | {theirs:.2} | {best:.2} | {ours:.2} | {:.3} | {dearest:.3} |", cost.exp());
    Ok([theirs, best, ours, cost])
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut args = env::args().skip(1);
    let seeds = args.next().ok_or("table SEEDS work|judged|TRACE.csv...")?.parse()?;
    let mut rows = Vec::new();
    for what in args {
        if what == "work" || what == "judged" {
            let first = if what == "judged" { JUDGED_FROM } else { 0 };
            for family in FAMILIES {
                rows.push(row(family.name, seeds, |seed| family.trace(first + seed))?);
            }
        } else {
            let trace = Trace::parse(&fs::read_to_string(&what)?)?;
            let name = Path::new(&what).file_stem().unwrap_or_default().to_string_lossy();
            rows.push(row(&name, seeds, |_| trace.clone())?);
        }
    }
    let [theirs, best, ours, cost] = mean(&rows);
    let spared = (theirs - ours) / (theirs - best) * 100.0;
    println!("{spared:.1} % of the avoidable late jobs are spared at {:.3} times the cost", cost.exp());
    Ok(())
}
