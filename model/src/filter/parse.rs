//! Reads a filter.
//!
//! ```text
//!   any    = all { "or" all }
//!   all    = one { "and" one }
//!   one    = "not" one | "(" any ")" | FIELD test
//!   test   = ( "=" | "!=" | "<" | "<=" | ">" | ">=" | "~" ) VALUE | [ "not" ] "in" "(" VALUE { "," VALUE } ")" | "exists"
//! ```

use std::cmp::Ordering;
use std::iter::Peekable;
use std::vec;

use super::field::{self, Field};
use super::token::{Token, tokens};
use super::{Condition, Kind, Number, Test, Text, time};
use crate::code::{Code, Refusal};
use crate::id::{JobId, clip};
use crate::job::JobState;
use crate::workflow::{Status, WorkflowId};
use crate::{Time, limits};

/// Parentheses and `not` in each other.
const DEPTH_MAX: usize = 8;

type Parsed<T = Condition> = Result<T, String>;

pub(super) fn parse(kind: Kind, text: &str, now: Time) -> Result<Condition, Refusal> {
    let whole = || {
        if text.len() > limits::FILTER_BYTES_MAX {
            return Err(format!("at most {} bytes", limits::FILTER_BYTES_MAX));
        }
        let mut parser = Parser { kind, now, tokens: tokens(text)?.into_iter().peekable(), tests: 0 };
        if parser.tokens.peek().is_none() {
            return Ok(Condition::All(Vec::new()));
        }
        let condition = parser.any(0)?;
        if parser.tokens.peek().is_some() { parser.lacks("\"and\" or \"or\"") } else { Ok(condition) }
    };
    whole().map_err(|what| Refusal::new(Code::InvalidArgument, format!("filter: {what}")))
}

struct Parser<'a> {
    kind: Kind,
    now: Time,
    tokens: Peekable<vec::IntoIter<Token<'a>>>,
    tests: usize,
}

impl Parser<'_> {
    fn any(&mut self, depth: usize) -> Parsed {
        let mut any = vec![self.all(depth)?];
        while self.takes("or") {
            any.push(self.all(depth)?);
        }
        Ok(joined(any, Condition::Any))
    }

    fn all(&mut self, depth: usize) -> Parsed {
        let mut all = Vec::new();
        loop {
            match self.one(depth)? {
                Condition::All(inner) => all.extend(inner),
                one => all.push(one),
            }
            if !self.takes("and") {
                return Ok(joined(all, Condition::All));
            }
        }
    }

    fn one(&mut self, depth: usize) -> Parsed {
        if depth > DEPTH_MAX {
            return Err(format!("at most {DEPTH_MAX} levels of parentheses and not"));
        }
        if self.takes("not") {
            return Ok(Condition::Not(Box::new(self.one(depth + 1)?)));
        }
        if self.takes("(") {
            let inner = self.any(depth + 1)?;
            return if self.takes(")") { Ok(inner) } else { self.lacks(")") };
        }
        self.tests += 1;
        if self.tests > limits::FILTER_TESTS_MAX {
            return Err(format!("at most {} conditions", limits::FILTER_TESTS_MAX));
        }
        let name = self.text("a field")?;
        let (is_not, test) = self.test()?;
        let condition = self.condition(&name, test)?;
        Ok(if is_not { Condition::Not(Box::new(condition)) } else { condition })
    }

    /// What is asked, and whether it is the opposite.
    fn test(&mut self) -> Parsed<(bool, Test)> {
        if self.takes("exists") {
            return Ok((false, Test::Exists));
        }
        let is_not = self.takes("not");
        if self.takes("in") {
            return Ok((is_not, Test::OneOf(self.list()?)));
        }
        if is_not {
            return self.lacks("in");
        }
        let Some(sign) = ["=", "!=", "~", "<", "<=", ">", ">="].into_iter().find(|sign| self.takes(sign)) else {
            return self.lacks("=, !=, <, <=, >, >=, ~, in or exists");
        };
        let value = self.text("a value")?;
        let side = if sign.starts_with('<') { Ordering::Less } else { Ordering::Greater };
        Ok(match sign {
            "=" | "!=" => (sign == "!=", Test::OneOf(vec![value])),
            "~" => (false, Test::Contains(value.to_lowercase())),
            _ => (false, Test::Beyond(side, sign.ends_with('='), value)),
        })
    }

    fn list(&mut self) -> Parsed<Vec<String>> {
        if !self.takes("(") {
            return self.lacks("(");
        }
        let mut values = vec![self.text("a value")?];
        while self.takes(",") {
            values.push(self.text("a value")?);
        }
        if values.len() > limits::FILTER_VALUES_MAX {
            return Err(format!("at most {} values in a list", limits::FILTER_VALUES_MAX));
        }
        values.sort_unstable();
        if self.takes(")") { Ok(values) } else { self.lacks(", or )") }
    }

    fn condition(&self, name: &str, test: Test) -> Parsed {
        if let Some(attribute) = name.strip_prefix("attributes.").filter(|name| !name.is_empty()) {
            return Ok(Condition::Attribute(attribute.to_owned(), test.for_values(self.now)));
        }
        if let Some(path) = name.strip_prefix("metadata.").filter(|path| !path.is_empty()) {
            return Ok(Condition::Metadata(path.split('.').map(str::to_owned).collect(), test.for_values(self.now)));
        }
        match field::named(self.kind, name) {
            Some(Field::Id) => self.ids(test),
            Some(Field::Text(Text::State)) => self.states(name, test),
            Some(Field::Text(field)) => Ok(Condition::Text(field, test.for_texts())),
            Some(Field::Count(field)) => numbers(name, field, test, "a whole number", |text| text.parse().ok()),
            Some(Field::Time(field)) => {
                let what = "a time such as -2h, +30m, now, 2026-01-31 or 2026-01-31T12:00:00Z";
                numbers(name, field, test, what, |text| time::parse(text, self.now))
            }
            None => {
                let names: Vec<&str> = field::all(self.kind).iter().map(|(name, _)| *name).collect();
                let names = names.join(", ");
                Err(format!("{:?} is no field; there are {names}, attributes.NAME and metadata.PATH", clip(name)))
            }
        }
    }

    fn ids(&self, test: Test) -> Parsed {
        let Test::OneOf(ids) = test else { return Err("id goes with =, != and in".into()) };
        let id = |text: &String| match self.kind {
            Kind::Jobs => text.parse().map(|id: JobId| (id.partition, id.seq)),
            Kind::Workflows => text.parse().map(|id: WorkflowId| (id.partition, id.seq)),
        };
        ids.iter().map(id).collect::<Result<_, _>>().map(Condition::Id).map_err(|refusal| refusal.detail)
    }

    fn states(&self, name: &str, test: Test) -> Parsed {
        let Test::OneOf(values) = &test else { return Err(format!("{name} goes with =, != and in")) };
        let known = match self.kind {
            Kind::Jobs => JobState::ALL.map(JobState::as_str).to_vec(),
            Kind::Workflows => Status::ALL.map(Status::as_str).to_vec(),
        };
        match values.iter().find(|value| !known.contains(&value.as_str())) {
            Some(wrong) => Err(format!("{:?} is no {name}; there are {}", clip(wrong), known.join(", "))),
            None => Ok(Condition::Text(Text::State, test)),
        }
    }

    /// Takes the next token if it is this sign, or this word in any case.
    fn takes(&mut self, wanted: &str) -> bool {
        let is_it = |token: &Token<'_>| match token {
            Token::Word(text) | Token::Sign(text) => text.eq_ignore_ascii_case(wanted),
            Token::Quoted(_) => false,
        };
        self.tokens.next_if(is_it).is_some()
    }

    fn text(&mut self, what: &str) -> Parsed<String> {
        match self.tokens.next_if(|token| !matches!(token, Token::Sign(_))) {
            Some(Token::Word(word)) => Ok(word.to_owned()),
            Some(Token::Quoted(text)) => Ok(text),
            _ => self.lacks(what),
        }
    }

    fn lacks<T>(&mut self, what: &str) -> Parsed<T> {
        Err(match self.tokens.peek() {
            Some(token) => format!("expected {what} before {token}"),
            None => format!("expected {what} at the end"),
        })
    }
}

fn joined(mut parts: Vec<Condition>, join: fn(Vec<Condition>) -> Condition) -> Condition {
    if parts.len() == 1 { parts.remove(0) } else { join(parts) }
}

fn numbers(name: &str, field: Number, test: Test, what: &str, read: impl Fn(&str) -> Option<u64>) -> Parsed {
    let read = |text: &str| read(text).ok_or_else(|| format!("{name} takes {what}, not {:?}", clip(text)));
    let within = |range| Condition::Number(field, range);
    let never = || Condition::Any(Vec::new());
    Ok(match test {
        Test::Exists => within(0..=u64::MAX),
        Test::Contains(_) | Test::BeyondNumber(..) | Test::BeyondTime(..) => {
            return Err(format!("{name} is no text, and does not go with ~"));
        }
        Test::OneOf(values) => {
            let each = values.iter().map(|value| read(value).map(|number| within(number..=number)));
            joined(each.collect::<Parsed<_>>()?, Condition::Any)
        }
        Test::Beyond(Ordering::Less, or_equal, value) => {
            read(&value)?.checked_sub((!or_equal).into()).map_or_else(never, |last| within(0..=last))
        }
        Test::Beyond(_, or_equal, value) => {
            read(&value)?.checked_add((!or_equal).into()).map_or_else(never, |first| within(first..=u64::MAX))
        }
    })
}
