//! An agent that outlived a killed node, and its process group.
//!
//! The node is not its parent any more, so the id of its group may be reused unnoticed. An id is not reused while the group
//! has a member. Members are therefore noted while the agent lives, and the group is killed only if one of them is still in it.

use bravo_common::telemetry::process::Descent;
use rustix::process::{Pid, Signal, getpgid, kill_process_group};

use super::roll::Process;

/// Members of one group that are noted, at most.
const MEMBERS_MAX: usize = 64;

/// An agent of an earlier run of this node.
pub(super) struct Orphan {
    pub(super) process: Process,
    /// Processes that were in its group while it lived.
    members: Vec<Process>,
}

impl Orphan {
    pub(super) fn new(process: Process) -> Self {
        let mut orphan = Self { process, members: vec![process] };
        orphan.note_members();
        orphan
    }

    /// Whether it has ended; then the rest of its group is killed.
    pub(super) fn bury(&mut self) -> bool {
        let is_gone = self.process.is_gone();
        if is_gone {
            self.kill();
        } else {
            self.note_members();
        }
        is_gone
    }

    /// Kills its group, unless that may be a stranger's by now.
    pub(super) fn kill(&self) {
        if let Some(group) = pid(self.process.pid())
            && self.members.iter().any(|member| self.has_in_group(*member))
        {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    fn note_members(&mut self) {
        let descendants = Descent::pids(self.process.pid()).into_iter().filter_map(pid).filter_map(Process::of);
        let new: Vec<Process> =
            descendants.filter(|one| !self.members.contains(one) && self.has_in_group(*one)).collect();
        // This is checked last, to show that the id was the agent's throughout.
        if self.process.lives() {
            self.members.retain(|member| !member.is_gone());
            self.members.extend(new);
            self.members.truncate(MEMBERS_MAX);
        }
    }

    fn has_in_group(&self, member: Process) -> bool {
        member.lives() && getpgid(pid(member.pid())).is_ok_and(|group| Some(group) == pid(self.process.pid()))
    }
}

fn pid(number: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(number).ok()?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::{CommandExt, ExitStatusExt};
    use std::process::Command;

    use super::*;

    #[test]
    fn a_group_in_which_no_known_member_is_left_is_not_killed() {
        let start = |group| Command::new("sleep").arg("600").process_group(group).spawn().unwrap();
        let mut agent = start(0);
        let mut orphan = Orphan::new(Process::of(Pid::from_child(&agent)).unwrap());
        let mut stranger = start(agent.id().cast_signed());
        assert!(!orphan.bury());
        agent.kill().unwrap();
        agent.wait().unwrap();
        assert!(orphan.bury());
        rustix::process::kill_process(Pid::from_child(&stranger), Signal::TERM).unwrap();
        assert_eq!(stranger.wait().unwrap().signal(), Some(Signal::TERM.as_raw()));
    }
}
