//! YAML as the JSON that it means.

use std::collections::{HashMap, HashSet};

use granit_parser::{Event, Parser, ScalarStyle, Span, StrInput};

use super::scalar::{quoted, scalar};

/// How deep lists and objects may be within each other, as in JSON.
const DEPTH_MAX: usize = 100;
/// Bytes that aliases may add: they can stand for far more than a file has.
const ALIASED_BYTES_MAX: usize = 16 << 20;
/// Bytes that are kept for anchors: those within each other each have a copy.
const ANCHORED_BYTES_MAX: usize = 4 * ALIASED_BYTES_MAX;

/// What is wrong, with its line.
type Wrong = (usize, String);

/// The JSON that one document means.
pub(super) fn to_json(text: &str) -> Result<String, Wrong> {
    let events = Parser::new_from_str(text);
    let mut reader = Reader { events, anchors: HashMap::new(), aliased: 0, anchored: 0 };
    let read = reader.document();
    read.map_err(|(line, mut why)| {
        if text.lines().nth(line.saturating_sub(1)).is_some_and(|line| line.contains("{{")) {
            why.push_str("; an expression like {{ input }} needs quotes around the whole value");
        }
        (line, why)
    })
}

/// A value as JSON text; of an object its members, which others may merge.
#[derive(Clone)]
enum Node {
    Text(String),
    Object(Vec<(String, String)>),
}

impl Node {
    fn bytes(&self) -> usize {
        match self {
            Self::Text(json) => json.len(),
            Self::Object(members) => members.iter().map(|(key, json)| key.len() + json.len() + 1).sum(),
        }
    }

    fn json(self) -> String {
        match self {
            Self::Text(json) => json,
            Self::Object(members) => {
                let members: Vec<_> = members.iter().map(|(key, json)| format!("{}:{json}", quoted(key))).collect();
                format!("{{{}}}", members.join(","))
            }
        }
    }
}

struct Reader<'t> {
    events: Parser<'t, StrInput<'t>>,
    anchors: HashMap<usize, Node>,
    aliased: usize,
    anchored: usize,
}

impl<'t> Reader<'t> {
    fn document(&mut self) -> Result<String, Wrong> {
        let (mut found, mut last) = (None, 1);
        loop {
            let (event, span) = self.next()?;
            last = span.start.line().max(last);
            match event {
                Event::StreamEnd { .. } => return found.ok_or((1, "there is nothing in it".to_owned())),
                Event::StreamStart { .. } | Event::DocumentStart { .. } | Event::DocumentEnd { .. } => {}
                _ if found.is_some() => return Err((last, "a second document begins: one is taken".to_owned())),
                Event::Scalar { .. } => {
                    return Err((last, "neither JSON nor YAML with a list or an object".to_owned()));
                }
                event => found = Some(self.node(event, span, 0)?.json()),
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'t>, Span), Wrong> {
        match self.events.next() {
            Some(Ok(next)) => Ok(next),
            Some(Err(error)) => Err((error.marker().line(), format!("not YAML: {}", error.info()))),
            None => Err((1, "not YAML: it ends too early".to_owned())),
        }
    }

    fn node(&mut self, event: Event<'t>, span: Span, depth: usize) -> Result<Node, Wrong> {
        let line = span.start.line();
        let wrong = |why: &str| Err((line, why.to_owned()));
        if depth > DEPTH_MAX {
            return wrong("too many lists and objects within each other");
        }
        let (anchor, node) = match event {
            Event::Alias { anchor_id, .. } => {
                let Some(node) = self.anchors.get(&anchor_id) else {
                    return wrong("an alias within what it stands for");
                };
                let node = node.clone();
                self.aliased += node.bytes();
                return if self.aliased > ALIASED_BYTES_MAX { wrong("aliases stand for too much") } else { Ok(node) };
            }
            Event::Scalar { value, style, anchor_id, tag, .. } => {
                (anchor_id, Node::Text(scalar(&value, style, tag.as_deref()).map_err(|why| (line, why))?))
            }
            Event::SequenceStart { anchor_id, .. } => {
                let mut items = Vec::new();
                loop {
                    match self.next()? {
                        (Event::SequenceEnd { .. }, _) => break,
                        (event, span) => items.push(self.node(event, span, depth + 1)?.json()),
                    }
                }
                (anchor_id, Node::Text(format!("[{}]", items.join(","))))
            }
            Event::MappingStart { anchor_id, .. } => (anchor_id, Node::Object(self.members(depth)?)),
            _ => return wrong("a value is missing"),
        };
        if anchor != 0 {
            self.anchored += node.bytes();
            if self.anchored > ANCHORED_BYTES_MAX {
                return wrong("anchors stand for too much");
            }
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn members(&mut self, depth: usize) -> Result<Vec<(String, String)>, Wrong> {
        let (mut members, mut merged, mut keys) = (Vec::new(), Vec::new(), HashSet::new());
        loop {
            let (event, span) = self.next()?;
            let line = span.start.line();
            let (key, is_plain) = match event {
                Event::MappingEnd { .. } => break,
                Event::Scalar { value, style, .. } => (value.into_owned(), matches!(style, ScalarStyle::Plain { .. })),
                _ => return Err((line, "a name is text, and no list or object".to_owned())),
            };
            let (event, span) = self.next()?;
            if is_plain && key == "<<" {
                merged.extend(self.merged(event, span, depth)?);
                continue;
            }
            let value = self.node(event, span, depth + 1)?.json();
            if !keys.insert(key.clone()) {
                return Err((line, format!("{key} is there twice")));
            }
            members.push((key, value));
        }
        // What an object says itself counts more than what it takes from others, and earlier ones more than later ones.
        merged.retain(|(key, _)| keys.insert(key.clone()));
        merged.append(&mut members);
        Ok(merged)
    }

    /// The members of the objects that `<<` names: one, or a list.
    fn merged(&mut self, event: Event<'t>, span: Span, depth: usize) -> Result<Vec<(String, String)>, Wrong> {
        let line = span.start.line();
        let of = |reader: &mut Self, event, span| match reader.node(event, span, depth + 1)? {
            Node::Object(members) => Ok(members),
            Node::Text(_) => Err((line, "<< takes the members of an object, and this is none".to_owned())),
        };
        if !matches!(event, Event::SequenceStart { .. }) {
            return of(self, event, span);
        }
        let mut members = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd { .. }, _) => return Ok(members),
                (event, span) => members.extend(of(self, event, span)?),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn why(text: &str) -> String {
        to_json(text).map_or_else(|(line, why)| format!("{line}: {why}"), |json| panic!("{json}"))
    }

    #[test]
    fn anchors_are_written_out_and_merged_and_own_members_count_more() {
        let yaml = "a: &a {x: 1, y: 2}\nb: *a\nc:\n  <<: *a\n  y: 3\nd:\n  <<: [{x: 4}, *a]\n";
        let json = r#"{"a":{"x":1,"y":2},"b":{"x":1,"y":2},"c":{"x":1,"y":3},"d":{"x":4,"y":2}}"#;
        assert_eq!(to_json(yaml).as_deref(), Ok(json));
    }

    #[test]
    fn a_text_that_would_grow_without_end_is_refused() {
        let bomb = (1..40)
            .fold("a0: &a0 [x, x]\n".to_owned(), |text, n| text + &format!("a{n}: &a{n} [*a{0}, *a{0}]\n", n - 1));
        assert!(why(&bomb).contains("aliases stand for too much"));
        let merged = (1..40).fold("a0: &a0 {k0: x}\n".to_owned(), |text, n| {
            text + &format!("a{n}: &a{n} {{k{n}: *a{0}, l{n}: *a{0}}}\n", n - 1)
        });
        assert!(why(&merged).contains("aliases stand for too much"));
        let (anchors, aliases) = ("&b [".repeat(90), "*a,".repeat(1_000));
        let nested = format!("a: &a {}\nb: {anchors}{aliases}{}\n", "x".repeat(1_000), "]".repeat(90));
        assert!(why(&nested).contains("anchors stand for too much"));
        assert!(why("a: &a [*a]\n").contains("alias"));
        assert!(why(&format!("{}{}", "[".repeat(200), "]".repeat(200))).contains("within each other"));
    }

    #[test]
    fn what_is_not_one_object_or_list_is_refused_by_its_line() {
        assert_eq!(why("# nothing\n"), "1: there is nothing in it");
        assert_eq!(why("just words\n"), "1: neither JSON nor YAML with a list or an object");
        assert_eq!(why("a: 1\n---\nb: 2\n"), "3: a second document begins: one is taken");
        assert_eq!(why("a: 1\nb: 2\na: 3\n"), "3: a is there twice");
        assert!(why("a: !env HOME\n").starts_with("1: the tag !env means nothing"));
        assert!(why("a: 1\n b: 2\n").starts_with("2: not YAML: "));
        assert!(why("input: {{ input.a }}\n").ends_with("needs quotes around the whole value"));
    }
}
