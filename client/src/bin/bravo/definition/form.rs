//! Tells JSON from YAML, and finds either in Markdown.

use bravo_model::raw::Raw;

use super::yaml;

/// The JSON that a text means.
pub(super) fn json(text: String) -> Result<String, String> {
    let whole = serde_json::from_str::<Raw<&str>>(&text).map(drop);
    if whole.is_ok() || text.trim().is_empty() {
        return Ok(text);
    }
    let blocks = blocks(&text)?;
    let (before, code) = match blocks[..] {
        [] => (0, text.as_str()),
        [block] => block,
        [(first, _), (second, _), ..] => {
            let (first, second) = (first, second);
            return Err(format!(
                "there is a block of code at line {first} and one at line {second}: leave the one that is meant"
            ));
        }
    };
    let at = |(line, why): (usize, String)| format!("line {}: {why}", before + line);
    if !code.trim_start().starts_with(['{', '[']) {
        return yaml::to_json(code).map_err(at);
    }
    // Who begins as JSON does is told what is wrong with it as JSON.
    match serde_json::from_str::<Raw<&str>>(code) {
        Ok(json) => Ok(json.get().to_owned()),
        Err(error) => {
            let why = error.to_string();
            let why = why.rsplit_once(" at line ").map_or(why.as_str(), |(why, _)| why);
            Err(at((error.line(), format!("{why} at column {}", error.column()))))
        }
    }
}

/// The blocks of code in Markdown, each with the line that it begins behind. Indented fences are text of a definition.
fn blocks(text: &str) -> Result<Vec<(usize, &str)>, String> {
    let (mut blocks, mut open, mut at) = (Vec::new(), None, 0);
    for (number, line) in (1..).zip(text.split_inclusive('\n')) {
        let mark = ["```", "~~~"].into_iter().find(|mark| line.starts_with(mark));
        open = match (open, mark) {
            (None, Some(mark)) => Some((mark, number, at + line.len())),
            (Some((fence, first, from)), Some(mark)) if fence == mark => {
                blocks.push((first, &text[from..at]));
                None
            }
            (open, _) => open,
        };
        at += line.len();
    }
    match open {
        Some((.., first, _)) => {
            Err(format!("the block of code at line {first} has no end: a part of the text is missing"))
        }
        None => Ok(blocks),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<String, String> {
        json(text.to_owned())
    }

    #[test]
    fn json_stays_as_it_was_written_and_is_told_what_is_wrong_with_it_as_json() {
        let text = " {\"b\": 1.0,\n \"a\": 12345678901234567890123, \"b\": \"```\"}\n";
        assert_eq!(read(text).as_deref(), Ok(text));
        assert_eq!(read("").as_deref(), Ok(""), "whoever takes it says what lacks");
        assert_eq!(read("{\"a\": 1,\n \"b\": x}").unwrap_err(), "line 2: expected value at column 7");
    }

    #[test]
    fn the_one_block_of_code_of_an_answer_in_markdown_is_taken() {
        for text in [
            "```json\n[{\"id\": 1}]\n```",
            "Here is it:\n\n```\r\n[{\"id\": 1}]\r\n```\r\nDo you like it?",
            "~~~\n[{\"id\": 1}]\n~~~\n",
        ] {
            assert_eq!(read(text).as_deref(), Ok(r#"[{"id": 1}]"#), "{text}");
        }
        let yaml = "```yaml\n- id: 1\n  text: |\n    ```\n    code\n    ```\n```\n";
        assert_eq!(read(yaml).as_deref(), Ok(r#"[{"id":1,"text":"```\ncode\n```\n"}]"#));
    }

    #[test]
    fn an_answer_with_two_blocks_or_half_of_one_is_refused_by_their_lines() {
        let two = "```\n[1]\n```\nor\n```\n[2]\n```\n";
        assert_eq!(
            read(two).unwrap_err(),
            "there is a block of code at line 1 and one at line 5: leave the one that is meant"
        );
        let half = "so:\n```yaml\na: 1\nb: ";
        assert_eq!(read(half).unwrap_err(), "the block of code at line 2 has no end: a part of the text is missing");
        assert_eq!(read("so:\n```\n{\"a\": 1,\n}\n```").unwrap_err(), "line 4: key must be a string at column 1");
        assert_eq!(read("so:\n```\na: 1\na: 2\n```").unwrap_err(), "line 4: a is there twice");
    }
}
