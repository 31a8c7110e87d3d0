//! Which `traceparent` is read, and as what.

use bravo_model::trace::Context;

const SOUND: &[u8] = b"00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

/// The same by the standard library, a field at a time.
fn plainly(text: &[u8]) -> Option<Context> {
    let fields: Vec<&str> = str::from_utf8(text).ok()?.split('-').collect();
    let is_lower = fields.concat().bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    (is_lower && fields.iter().map(|field| field.len()).eq([2, 32, 16, 2])).then_some(())?;
    Some(Context {
        trace: u128::from_str_radix(fields[1], 16).ok()?,
        span: u64::from_str_radix(fields[2], 16).ok()?,
        flags: u8::from_str_radix(fields[3], 16).ok()?,
        state: None,
    })
}

#[test]
fn any_byte_in_any_place_is_read_as_the_standard_library_reads_it() {
    assert!(plainly(SOUND).is_some());
    for place in 0..SOUND.len() {
        for byte in 0..=u8::MAX {
            let mut text = SOUND.to_vec();
            text[place] = byte;
            let metadata = [&br#"{"traceparent":""#[..], &text, br#""}"#].concat();
            assert_eq!(Context::of(&metadata), plainly(&text), "{byte} at {place}");
        }
    }
}
