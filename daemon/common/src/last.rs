//! The last result of a lookup that many calls in a row would repeat.

use parking_lot::Mutex;

/// A value, and all that it depends on.
#[derive(Debug)]
pub struct Last<K, V>(Mutex<Option<(K, V)>>);

impl<K, V> Default for Last<K, V> {
    fn default() -> Self {
        Self(Mutex::new(None))
    }
}

impl<K, V: Clone> Last<K, V> {
    /// The value, if its key fits.
    pub fn get(&self, fits: impl FnOnce(&K) -> bool) -> Option<V> {
        self.0.lock().as_ref().filter(|(key, _)| fits(key)).map(|(_, value)| value.clone())
    }

    /// Replaces what was kept.
    pub fn keep(&self, key: K, value: V) {
        *self.0.lock() = Some((key, value));
    }
}

impl<K: PartialEq, V: Clone> Last<K, V> {
    /// The value of this key. `find` runs without the lock, so it may wait for a disk.
    pub fn or_find(&self, key: K, find: impl FnOnce() -> V) -> V {
        self.get(|kept| *kept == key).unwrap_or_else(|| {
            let value = find();
            self.keep(key, value.clone());
            value
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_kept_until_another_key_comes() {
        let last = Last::default();
        let found = [('a', 1), ('a', 2), ('b', 3), ('a', 4)].map(|(key, value)| last.or_find(key, || value));
        assert_eq!(found, [1, 1, 3, 4]);
    }
}
