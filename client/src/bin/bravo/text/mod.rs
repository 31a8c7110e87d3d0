//! Text from files and standard input, whatever program wrote it: every command that reads text reads it here.
//!
//! Editors and shells of other systems put a byte order mark before it, or write UTF-16. What is no text is named, and
//! never guessed at.

mod stream;

use std::io::{self, Read};
use std::path::Path;

use bravo_model::raw::Raw;
use encoding_rs::Encoding;

use crate::exit::Failure;
pub(crate) use stream::utf8;

/// Bytes that are read at most: no command has use for more.
const BYTES_MAX: u64 = 256 << 20;

/// The text of a file, or of standard input if it is named `-`.
pub(crate) fn read(path: impl AsRef<Path>) -> Result<String, Failure> {
    let path = path.as_ref();
    decode(bytes(path)?).map_err(|why| Failure::Usage(format!("{}: {why}", name(path))))
}

/// The bytes of a file, or of standard input if it is named `-`.
pub(crate) fn bytes(path: impl AsRef<Path>) -> Result<Vec<u8>, Failure> {
    let path = path.as_ref();
    let mut content = Vec::new();
    let read = match path.as_os_str() == "-" {
        true => io::stdin().lock().take(BYTES_MAX + 1).read_to_end(&mut content),
        false => std::fs::File::open(path).and_then(|file| file.take(BYTES_MAX + 1).read_to_end(&mut content)),
    };
    match read {
        Err(error) => Err(Failure::Usage(format!("{}: {error}", name(path)))),
        Ok(length) if length as u64 > BYTES_MAX => {
            Err(Failure::Usage(format!("{}: longer than {BYTES_MAX} bytes", name(path))))
        }
        Ok(_) => Ok(content),
    }
}

/// What messages call a file.
pub(crate) fn name(path: &Path) -> String {
    if path.as_os_str() == "-" { "stdin".into() } else { path.display().to_string() }
}

/// The text that bytes are, without its byte order mark.
pub(crate) fn decode(mut bytes: Vec<u8>) -> Result<String, String> {
    let text = match Encoding::for_bom(&bytes) {
        Some((encoding, mark)) if encoding != encoding_rs::UTF_8 => {
            let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark..]);
            text.ok_or_else(|| format!("begins as {} and is none; save it as UTF-8", encoding.name()))?.into_owned()
        }
        marked => {
            bytes.drain(..marked.map_or(0, |(_, mark)| mark));
            String::from_utf8(bytes).map_err(|error| {
                let (text, at) = (error.as_bytes(), error.utf8_error().valid_up_to());
                format!("line {} is not UTF-8 (byte {:#04x}); save it as UTF-8", line_of(text, at), text[at])
            })?
        }
    };
    match text.find('\0') {
        Some(at) => Err(format!("line {} has a zero byte; save it as UTF-8", line_of(text.as_bytes(), at))),
        None => Ok(text),
    }
}

/// Text that an option carries: a shell hands on the mark of a file that it was told to paste.
pub(crate) fn pasted(text: String) -> String {
    text.strip_prefix('\u{feff}').map(str::to_owned).unwrap_or(text)
}

fn line_of(text: &[u8], at: usize) -> usize {
    1 + text[..at].iter().filter(|byte| **byte == b'\n').count()
}

/// The JSON text that bytes are, if they are any.
pub(crate) fn json(bytes: &[u8]) -> Option<String> {
    let is_json = |text: &[u8]| serde_json::from_slice::<Raw<&str>>(text).is_ok();
    if Encoding::for_bom(bytes).is_none() && !is_json(bytes) {
        return None;
    }
    decode(bytes.to_vec()).ok().filter(|text| is_json(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "{\"a\": \"ä€😀\"}\n";

    fn utf16(bytes_of: fn(u16) -> [u8; 2]) -> Vec<u8> {
        format!("\u{feff}{TEXT}").encode_utf16().flat_map(bytes_of).collect()
    }

    #[test]
    fn a_byte_order_mark_is_no_part_of_the_text_and_says_what_it_is_written_in() {
        for bytes in
            [TEXT.into(), format!("\u{feff}{TEXT}").into_bytes(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
        {
            assert_eq!(json(&bytes).as_deref(), Some(TEXT));
            assert_eq!(decode(bytes).as_deref(), Ok(TEXT));
        }
    }

    #[test]
    fn what_is_no_text_is_named_by_its_line() {
        let why = |bytes: &[u8]| decode(bytes.to_vec()).unwrap_err();
        assert_eq!(why(b"a\nb\xe4\n"), "line 2 is not UTF-8 (byte 0xe4); save it as UTF-8");
        assert_eq!(why(b"a\0\n\0"), "line 1 has a zero byte; save it as UTF-8");
        assert_eq!(why(b"\xff\xfea"), "begins as UTF-16LE and is none; save it as UTF-8");
    }

    #[test]
    fn bytes_that_are_no_json_are_none_with_or_without_a_mark() {
        for bytes in [&b"\xef\xbb\xbfplain"[..], b"plain", b"\xff\xfe\x00\xd8", b"", b"\x89PNG"] {
            assert_eq!(json(bytes), None);
        }
    }
}
