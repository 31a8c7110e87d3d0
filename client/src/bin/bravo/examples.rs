//! An example below the help of each command.

use clap::Command;

/// Commands by their names, each as it is typed. The tests parse them all.
const EXAMPLES: &[(&str, &str)] = &[
    ("job enqueue", r#"bravo job enqueue --queue mail --payload '{"to": "a@b.c"}'"#),
    ("job get", "bravo job get j0-17"),
    ("job list", "bravo job list --queue mail --state dead"),
    ("job cancel", "bravo job cancel j0-17"),
    ("job retry", "bravo job retry j0-17"),
    ("job why", "bravo job why j0-17"),
    ("run start", "bravo run start report --arg tea"),
    ("run list", "bravo run list --queue report"),
    ("run show", "bravo run show j0-17"),
    ("run follow", "bravo run follow j0-17"),
    ("run link", "bravo run link j0-17"),
    ("run answer", "bravo run answer j0-17 publish true"),
    ("run cancel", "bravo run cancel j0-17"),
    ("run retry", "bravo run retry j0-17 --from ask:publish"),
    ("question list", "bravo question list --project shop"),
    ("question link", "bravo question link j0-17 publish"),
    ("queue put", "bravo queue put mail --max-attempts 3 --rate-per-second 50"),
    ("queue get", "bravo queue get mail"),
    ("queue list", "bravo queue list"),
    ("queue pause", "bravo queue pause mail"),
    ("queue resume", "bravo queue resume mail"),
    ("queue drain", "bravo queue drain mail"),
    ("queue purge", "bravo queue purge mail"),
    ("queue redrive", "bravo queue redrive mail"),
    ("queue delete", "bravo queue delete mail"),
    ("template apply", "bravo template apply deploy/templates"),
    ("template list", "bravo template list --q shop"),
    ("template get", "bravo template get crud"),
    ("template delete", "bravo template delete crud"),
    ("template preview", r#"bravo template preview crud --input '{"features": ["auth"]}'"#),
    ("workflow start", "bravo workflow start --name 'Order 4711' --tasks order.yaml"),
    ("workflow get", "bravo workflow get w0-3"),
    ("workflow list", "bravo workflow list --status failed"),
    ("workflow items", "bravo workflow items w0-3 resize"),
    ("workflow cancel", "bravo workflow cancel w0-3"),
    ("workflow pause", "bravo workflow pause w0-3"),
    ("workflow resume", "bravo workflow resume w0-3"),
    ("workflow retry", "bravo workflow retry w0-3"),
    ("workflow signal", r#"bravo workflow signal w0-3 paid '{"amount": 12.5}'"#),
    ("workflow approve", "bravo workflow approve w0-3 review"),
    ("workflow add-tasks", "bravo workflow add-tasks w0-3 --job j0-17 --lease-token 1 --tasks more.yaml"),
    ("workflow watch", "bravo workflow watch w0-3"),
    ("bulk", "bravo bulk retry jobs --filter 'queue = mail and error ~ timeout'"),
    ("schedule put", "bravo schedule put nightly --cron '0 3 * * *' --timezone Europe/Berlin --file report.yaml"),
    ("schedule get", "bravo schedule get nightly"),
    ("schedule list", "bravo schedule list"),
    ("schedule pause", "bravo schedule pause nightly"),
    ("schedule resume", "bravo schedule resume nightly"),
    ("schedule run", "bravo schedule run nightly"),
    ("schedule backfill", "bravo schedule backfill nightly --from 2026-11-01T00:00:00Z --to 2026-11-08T00:00:00Z"),
    ("schedule history", "bravo schedule history nightly"),
    ("schedule delete", "bravo schedule delete nightly"),
    ("webhook put", "bravo webhook put ops --url https://example.org/bravo --event job.dead --event 'workflow.*'"),
    ("webhook get", "bravo webhook get ops"),
    ("webhook list", "bravo webhook list"),
    ("webhook delete", "bravo webhook delete ops"),
    ("events", "bravo events --project shop"),
    ("artifact put", "bravo artifact put shop apps/tea.zip tea.zip"),
    ("artifact get", "bravo artifact get shop apps/tea.zip"),
    ("artifact list", "bravo artifact list shop --prefix apps/"),
    ("artifact delete", "bravo artifact delete shop apps/tea.zip"),
    ("worker", "bravo worker --queue mail --exec ./send.sh"),
    ("dev", "bravo dev app.py"),
    ("cluster status", "bravo cluster status"),
    ("cluster ping", "bravo cluster ping"),
    ("cluster digest", "bravo cluster digest"),
    ("cluster add", "bravo cluster add --id 4 --peer bravo-4:7701 --public bravo-4:7700"),
    ("cluster remove", "bravo cluster remove 2"),
    ("cluster transfer", "bravo cluster transfer --partition 3 --to 2"),
    ("cluster upgrade", "bravo cluster upgrade --check"),
    ("cluster backup", "bravo cluster backup monday.backup"),
    ("cluster restore", "bravo cluster restore monday.backup"),
    ("cluster resume", "bravo cluster resume"),
    ("placement get", "bravo placement get"),
    ("placement put", "bravo placement put placement.yaml"),
    ("placement clear", "bravo placement clear"),
    ("top", "bravo top"),
    ("scaling list", "bravo scaling list"),
    ("scaling get", "bravo scaling get codegen"),
    ("scaling put", "bravo scaling put codegen --min 1 --max 20"),
    ("scaling delete", "bravo scaling delete codegen"),
    ("scaling expect", "bravo scaling expect codegen --from 2h --until 3h --factor 3 --name launch"),
    ("scaling events", "bravo scaling events codegen"),
    ("scaling withdraw", "bravo scaling withdraw codegen launch"),
    ("scaling history export", "bravo scaling history export codegen"),
    ("scaling history import", "bravo scaling history import codegen past.csv --service-ms 4000"),
    ("scaling backtest", "bravo scaling backtest --from past.csv --service-mean 5"),
    ("certs init", "bravo certs init certs"),
    ("certs node", "bravo certs node certs --id 2 --host bravo-2.internal"),
    ("certs server", "bravo certs server certs --host bravo-1.internal"),
    ("certs client", "bravo certs client certs --name ci --project shop --roles enqueue,read"),
    ("certs revoke", "bravo certs revoke certs certs/client-ci.pem"),
    ("key create", "bravo key create ci --project shop --roles enqueue,read"),
    ("key list", "bravo key list"),
    ("key revoke", "bravo key revoke k7f3"),
    ("key generate", "bravo key generate > admin.key"),
    ("key audit", "bravo key audit --since 2026-12-01T00:00:00Z"),
    ("bench", "bravo bench --rate 1000"),
    ("completions", "bravo completions bash > ~/.local/share/bash-completion/completions/bravo"),
    ("demo apps", "bravo demo apps"),
    ("demo files", "bravo demo files"),
];

/// The command with its examples.
pub(crate) fn shown(command: Command) -> Command {
    below(command, "")
}

fn below(command: Command, path: &str) -> Command {
    let command = match EXAMPLES.iter().find(|(of, _)| *of == path) {
        Some((_, example)) => {
            let explained = command.get_after_help().map_or_else(String::new, |help| format!("{help}\n\n"));
            command.after_help(format!("{explained}Example:\n  {example}"))
        }
        None => command,
    };
    command.mut_subcommands(|sub| {
        let path = format!("{path} {}", sub.get_name());
        below(sub, path.trim_start())
    })
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory, Parser};

    use super::*;
    use crate::Cli;

    /// The words of a line, as a shell would make them of quotes; nothing behind a `>`.
    fn words(line: &str) -> Vec<String> {
        let (mut words, mut quoted) = (vec![String::new()], false);
        for character in line.split(" > ").next().unwrap_or_default().chars() {
            match character {
                '\'' => quoted = !quoted,
                ' ' if !quoted => words.push(String::new()),
                other => words.last_mut().expect("a word").push(other),
            }
        }
        words
    }

    fn leaves(command: &Command, path: &str, found: &mut Vec<String>) {
        if !command.has_subcommands() && !command.is_hide_set() {
            found.push(path.to_owned());
        }
        for sub in command.get_subcommands().filter(|sub| sub.get_name() != "help") {
            leaves(sub, format!("{path} {}", sub.get_name()).trim_start(), found);
        }
    }

    #[test]
    fn an_example_stands_below_what_a_command_explains() {
        let mut command = shown(Cli::command());
        let help = command.find_subcommand_mut("worker").unwrap().render_help().to_string();
        assert!(help.contains("BRAVO_JOB_ID") && help.contains("Example:\n  bravo worker"), "{help}");
    }

    #[test]
    fn each_command_has_an_example_that_it_takes() {
        let mut commands = Vec::new();
        leaves(&Cli::command(), "", &mut commands);
        let mut with: Vec<&str> = EXAMPLES.iter().map(|(command, _)| *command).collect();
        commands.sort_unstable();
        with.sort_unstable();
        assert_eq!(with, commands);
        for (command, example) in EXAMPLES {
            assert!(example.starts_with(&format!("bravo {command}")), "{example}");
            if let Err(error) = Cli::try_parse_from(words(example)) {
                panic!("{example}\n{error}");
            }
        }
    }
}
