//! Cuts a filter into words, quoted texts and signs.

use std::fmt;

const SIGNS: [&str; 11] = ["!=", "<=", ">=", "==", "=", "<", ">", "~", "(", ")", ","];

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token<'a> {
    Word(&'a str),
    Quoted(String),
    Sign(&'static str),
}

impl fmt::Display for Token<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = match self {
            Self::Word(text) | Self::Sign(text) => text,
            Self::Quoted(text) => text.as_str(),
        };
        write!(f, "{:?}", crate::id::clip(text))
    }
}

pub(super) fn tokens(text: &str) -> Result<Vec<Token<'_>>, String> {
    // An editor's byte order mark is no word.
    let is_blank = |c: char| c.is_whitespace() || c == '\u{feff}';
    let (mut tokens, mut rest) = (Vec::new(), text.trim_start_matches(is_blank));
    while let Some(first) = rest.chars().next() {
        let (token, after) = if let Some(sign) = SIGNS.into_iter().find(|sign| rest.starts_with(sign)) {
            (Token::Sign(if sign == "==" { "=" } else { sign }), &rest[sign.len()..])
        } else if let Some(end) = closes(first) {
            quoted(&rest[first.len_utf8()..], end)?
        } else {
            let end = rest.find(|c: char| is_blank(c) || "!=<>~(),\"".contains(c)).unwrap_or(rest.len());
            if end == 0 {
                return Err(format!("{first:?} stands alone; write != or not"));
            }
            (Token::Word(&rest[..end]), &rest[end..])
        };
        tokens.push(token);
        rest = after.trim_start_matches(is_blank);
    }
    Ok(tokens)
}

/// What ends a text that begins with this; phones and word processors bend their quotes.
fn closes(quote: char) -> Option<char> {
    match quote {
        '"' | '\'' => Some(quote),
        '“' => Some('”'),
        '‘' => Some('’'),
        _ => None,
    }
}

/// The text up to its quote, in which a backslash takes a quote or a backslash as it is; and what follows.
fn quoted(rest: &str, end: char) -> Result<(Token<'static>, &str), String> {
    let (mut text, mut chars) = (String::new(), rest.chars());
    while let Some(c) = chars.next() {
        match c {
            '\\' if chars.as_str().starts_with([end, '\\']) => text.extend(chars.next()),
            c if c == end => return Ok((Token::Quoted(text), chars.as_str())),
            c => text.push(c),
        }
    }
    Err(format!("a text lacks its closing {end}"))
}
