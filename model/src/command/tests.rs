//! What logs on disk rely on.

use super::*;
use crate::envelope::ENVELOPE_VERSION;
use crate::lifecycle::{Stay, VersionId};
use crate::restore::Step;
use crate::testing::name;

/// Logs on disk have the numbers: one that is put in between makes all behind it mean something else.
#[test]
fn commands_keep_their_numbers() {
    let id = VersionId { artifact: [0; 16], version: 1, made_at: 0 };
    let numbered = [
        (0, Command::Enqueue(Vec::new())),
        (5, Command::Cancel(0)),
        (11, Command::Tick),
        (13, Command::Marker(0)),
        (16, Command::DeleteQueue(name("q"))),
        (23, Command::CancelWorkflow(0)),
        (30, Command::DeleteSchedule(name("s"))),
        (37, Command::ForgetWebhook { project: name("p"), name: name("w"), version: 0 }),
        (41, Command::MoveVersion { id, to: Stay::default() }),
        (45, Command::AppendAudit(Vec::new())),
        (47, Command::DeleteQuota(name("p"))),
        (49, Command::DeleteScaling(name("coder"))),
        (51, Command::Restore(Restore { backup: [0; 16], step: Step::Check })),
        (55, Command::KeepLeases(Vec::new())),
        (56, Command::ServedElsewhere { queue: name("q"), lanes: Vec::new() }),
        (57, Command::Prepared(Box::new(PreparedInput { at: TaskRef::whole(1, 0), of: [0; 16], input: Ok(None) }))),
        (58, Command::Lend(Lend { queue: name("q"), to: 0, as_of: 0, held: 0, unused: 0, max: 0 })),
        (59, Command::Raise(Rules::default())),
        (60, Command::PauseGroup(true)),
        (61, Command::SetTimetables(Timetables { release: String::new(), schedules: Vec::new() })),
        (62, Command::Journal(Vec::new())),
        (63, Command::Park(Vec::new())),
        (66, Command::RetryFrom(run::Retry { seq: 0, from: String::new() })),
        (68, Command::SetLinkSecret(run::LinkSecret([0; 32]))),
        (72, Command::ChangeEach(bulk::Action::Cancel, Vec::new())),
        (75, Command::ScalingEvents(crate::scaling_event::Change::Score(Vec::new()))),
        (76, Command::PutPlacement { rules: Vec::new(), expected: None }),
        (77, Command::BeginPlaced(placement::Plan { number: 0, partitions: Vec::new() })),
        (78, Command::RedriveFrom { queue: name("q"), from: 0 }),
    ];
    for (number, command) in numbered {
        let bytes = Envelope::plain(command.clone()).encode();
        assert_eq!(bytes[..3], [ENVELOPE_VERSION, 0, number], "{command:?}");
    }
}
