//! Rows that remember what was done with them.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::txn::{Key, Read, Txn, Value};

#[derive(Default)]
pub(crate) struct Watched {
    pub(crate) rows: BTreeMap<Key, Value>,
    /// The keys that were looked up.
    pub(crate) read: RefCell<Vec<Key>>,
    pub(crate) unreadable: RefCell<Vec<String>>,
}

impl Watched {
    pub(crate) fn new(rows: BTreeMap<Key, Value>) -> Self {
        Self { rows, ..Self::default() }
    }
}

impl Read for Watched {
    fn get(&self, key: &Key) -> Option<Value> {
        self.read.borrow_mut().push(*key);
        Read::get(&self.rows, key)
    }

    fn scan(&self, from: &Key, to: &Key, visit: &mut dyn FnMut(&Key, &Value) -> bool) {
        self.rows.scan(from, to, visit);
    }

    fn unreadable(&self, what: String) {
        self.unreadable.borrow_mut().push(what);
    }
}

impl Txn for Watched {
    fn put(&mut self, key: Key, value: Value) {
        self.rows.put(key, value);
    }

    fn delete(&mut self, key: &Key) {
        self.rows.delete(key);
    }
}
