//! Meta group: nodes' addresses, and what is fixed when the cluster is formed.

use super::Answer;
use crate::code::{Code, Refusal};
use crate::command::NodeRecord;
use crate::reply::Reply;
use crate::state::State;
use crate::table::{self, tag};

impl State<'_> {
    /// A number belongs to the disk that it was first used with, until it is given up.
    pub(super) fn put_node(&mut self, node: &NodeRecord) -> Answer {
        let key = table::by_seq(tag::NODE, node.id);
        if self.read::<NodeRecord>(&key).is_some_and(|known| known.incarnation != node.incarnation) {
            let detail = format!("node {} came back with another disk: it has forgotten what it promised", node.id);
            return Err(Refusal::new(Code::Conflict, detail));
        }
        self.put(key, node);
        Ok(Reply::Done)
    }

    pub(super) fn delete_node(&mut self, id: u64) -> Answer {
        let key = table::by_seq(tag::NODE, id);
        if !self.txn.contains(&key) {
            return Err(Refusal::new(Code::NotFound, format!("there is no node {id}")));
        }
        self.txn.delete(&key);
        Ok(Reply::Done)
    }

    /// Writes the one row of a table, unless it is there: of nodes that propose one at the same time, the first one counts.
    pub(super) fn set_once(&mut self, tag: u8, row: &impl serde::Serialize) -> Reply {
        let key = table::key(tag, &[]);
        if !self.txn.contains(&key) {
            self.put(key, row);
        }
        Reply::Done
    }
}

#[cfg(test)]
mod tests {
    use crate::command::{Command, NodeRecord};
    use crate::testing::{World, refusal};
    use crate::{Code, Reply, view};

    #[test]
    fn a_clusters_first_number_is_its_own() {
        let mut world = World::new();
        assert_eq!(view::cluster_number(&world.rows), None);
        assert_eq!(world.ask(Command::FormCluster(8)), Reply::Done);
        assert_eq!(world.ask(Command::FormCluster(9)), Reply::Done);
        assert_eq!(view::cluster_number(&world.rows), Some(8));
    }

    #[test]
    fn the_first_secret_of_links_stays_and_is_never_printed() {
        let mut world = World::new();
        for byte in [7, 9] {
            assert_eq!(world.ask(Command::SetLinkSecret(crate::run::LinkSecret([byte; 32]))), Reply::Done);
        }
        let secret = view::link_secret(&world.rows).unwrap();
        assert_eq!(secret.0, [7; 32]);
        assert!(!format!("{secret:?}").contains('7'));
    }

    #[test]
    fn nodes_come_and_go() {
        let mut world = World::new();
        let node = |id| NodeRecord {
            id,
            peer: "a:1".into(),
            public: "a:2".into(),
            version: "1".into(),
            incarnation: "i".into(),
        };
        world.ask(Command::PutNode(node(2)));
        world.ask(Command::PutNode(node(1)));
        assert_eq!(view::nodes(&world.rows), [node(1), node(2)]);
        let other_disk = NodeRecord { incarnation: "j".into(), ..node(2) };
        assert_eq!(refusal(&world.ask(Command::PutNode(other_disk))), Some(Code::Conflict));
        assert_eq!(world.ask(Command::DeleteNode(2)), Reply::Done);
        assert_eq!(refusal(&world.ask(Command::DeleteNode(2))), Some(Code::NotFound));
    }
}
