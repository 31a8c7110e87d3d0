//! What a run is, told as simply as it can be: lists that are looked through, and no index.

/// How long a run that a child woke waits for the others.
pub(crate) const GATHER_MS: u64 = 50;
/// How long a lease lasts.
pub(crate) const LEASE_MS: u64 = 30_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    Ready,
    Leased { until: u64 },
    Parked,
    Gathering { until: u64 },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum On {
    Time,
    Signal(String),
    Question(String),
    Child,
}

#[derive(Clone, Debug)]
pub(crate) struct Wait {
    pub(crate) key: String,
    pub(crate) on: On,
    pub(crate) until: Option<u64>,
}

#[derive(Debug)]
pub(crate) struct Reference {
    pub(crate) now: u64,
    pub(crate) status: Status,
    /// Keys, each with what is said of it.
    pub(crate) journal: Vec<(String, String)>,
    pub(crate) waits: Vec<Wait>,
    signals: Vec<(String, u64, String)>,
    /// Names of the questions that it ever asked.
    asked: Vec<String>,
}

impl Reference {
    pub(crate) fn new(now: u64) -> Self {
        Self {
            now,
            status: Status::Ready,
            journal: Vec::new(),
            waits: Vec::new(),
            signals: Vec::new(),
            asked: Vec::new(),
        }
    }

    pub(crate) fn said(&self, key: &str) -> Option<(String, String)> {
        self.journal.iter().find(|(known, _)| known == key).cloned()
    }

    fn prolong(&mut self) {
        self.status = Status::Leased { until: self.now + LEASE_MS };
    }

    pub(crate) fn lease(&mut self) -> bool {
        let is_ready = self.status == Status::Ready;
        if is_ready {
            self.prolong();
        }
        is_ready
    }

    /// Answers what is there already.
    pub(crate) fn write(&mut self, entries: &[(String, String)]) -> Vec<(String, String)> {
        self.prolong();
        let mut there = Vec::new();
        for (key, said) in entries {
            match self.said(key) {
                Some(entry) => there.push(entry),
                None => self.journal.push((key.clone(), said.clone())),
            }
        }
        there
    }

    /// Answers what met the waits; nothing: the run is parked.
    pub(crate) fn park(&mut self, waits: Vec<Wait>) -> Vec<(String, String)> {
        let there: Vec<_> = waits.iter().filter_map(|wait| self.said(&wait.key)).collect();
        if !there.is_empty() {
            self.prolong();
            return there;
        }
        let known = |wait: &Wait| self.waits.iter().position(|old| old.key == wait.key && old.on == wait.on);
        let (mut old, mut new): (Vec<_>, Vec<_>) = waits.into_iter().partition(|wait| known(wait).is_some());
        old.sort_by_key(|wait| known(wait));
        old.iter_mut().for_each(|wait| wait.until = self.waits[known(wait).expect("it is known")].until);
        old.append(&mut new);
        self.waits = old;
        let (mut met, mut has_taken) = (Vec::new(), false);
        for wait in self.waits.clone() {
            if let On::Question(name) = &wait.on {
                self.asked.push(name.clone());
            }
            match self.signal_for(&wait) {
                Some(_) if has_taken => {}
                Some(place) => {
                    has_taken = true;
                    met.push((wait.key, self.signals.remove(place).2));
                }
                None => met.extend(self.over(&wait)),
            }
        }
        self.end_waits(&met);
        if met.is_empty() {
            self.status = Status::Parked
        } else {
            self.prolong()
        }
        met
    }

    /// The place of the oldest signal that a wait could take, if that came in time.
    fn signal_for(&self, wait: &Wait) -> Option<usize> {
        let (On::Signal(name) | On::Question(name)) = &wait.on else { return None };
        let oldest = self.signals.iter().position(|(kept, _, _)| kept == name);
        oldest.filter(|place| wait.until.is_none_or(|until| self.signals[*place].1 < until))
    }

    fn over(&self, wait: &Wait) -> Option<(String, String)> {
        let what = if wait.on == On::Time { "null" } else { "TimedOut" };
        wait.until.is_some_and(|until| until <= self.now).then(|| (wait.key.clone(), what.to_owned()))
    }

    fn end_waits(&mut self, entries: &[(String, String)]) {
        self.waits.retain(|wait| entries.iter().all(|(key, _)| *key != wait.key));
        self.journal.extend_from_slice(entries);
    }

    pub(crate) fn tell(&mut self, name: &str, said: &str) {
        let wait = self.waits.iter().find(|wait| wait.on == On::Signal(name.to_owned()));
        match wait.filter(|_| self.status == Status::Parked).map(|wait| wait.key.clone()) {
            Some(key) => {
                self.end_waits(&[(key, said.to_owned())]);
                self.status = Status::Ready;
            }
            None => self.signals.push((name.to_owned(), self.now, said.to_owned())),
        }
    }

    /// Whether it is taken: by an open question that has no answer, or for one that was never asked.
    pub(crate) fn answer(&mut self, name: &str, said: &str) -> bool {
        match self.waits.iter().find(|wait| wait.on == On::Question(name.to_owned())).cloned() {
            Some(wait) if self.over(&wait).is_some() || self.signal_for(&wait).is_some() => return false,
            Some(wait) => {
                self.end_waits(&[(wait.key, said.to_owned())]);
                if self.status == Status::Parked {
                    self.status = Status::Ready;
                }
            }
            None if self.asked.iter().any(|asked| asked == name) => return false,
            None => self.signals.push((name.to_owned(), self.now, said.to_owned())),
        }
        true
    }

    /// It waits for nothing any more, and its children end as they say.
    pub(crate) fn cancel(&mut self, children: &[(String, String)]) {
        self.waits.clear();
        self.journal.extend_from_slice(children);
    }

    /// It goes on with the entries before this one, or with all.
    pub(crate) fn retry(&mut self, from: Option<usize>) {
        self.journal.truncate(from.unwrap_or(usize::MAX));
        self.status = Status::Ready;
    }

    pub(crate) fn child_ended(&mut self, key: &str, said: &str) {
        if self.said(key).is_some() {
            return;
        }
        let was_awaited = self.waits.iter().any(|wait| wait.key == key);
        self.end_waits(&[(key.to_owned(), said.to_owned())]);
        let awaits_more = self.waits.iter().any(|wait| wait.on == On::Child);
        match self.status {
            Status::Parked if was_awaited && awaits_more => {
                self.status = Status::Gathering { until: self.now + GATHER_MS };
            }
            Status::Parked | Status::Gathering { .. } if was_awaited && !awaits_more => self.status = Status::Ready,
            _ => {}
        }
    }

    pub(crate) fn wait(&mut self, ms: u64) {
        self.now += ms;
        match self.status {
            Status::Leased { until } | Status::Gathering { until } if until <= self.now => self.status = Status::Ready,
            Status::Parked => {
                let over: Vec<_> = self.waits.iter().filter_map(|wait| self.over(wait)).collect();
                if !over.is_empty() {
                    self.end_waits(&over);
                    self.status = Status::Ready;
                }
            }
            _ => {}
        }
    }
}
