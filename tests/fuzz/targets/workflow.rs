//! Templates, and the expressions that each replica evaluates.

use bravo_api::template::{self, Compiled, Template};
use bravo_api::workflow::{self, Parts};
use bravo_model::workflow::expression::{self, Scope};
use bravo_model::{Name, limits, rules};
use bytes::Bytes;
use serde::de::IgnoredAny;

const INPUT: &str = r#"{"n":3,"x":-1.5,"big":123456789012345678901234567890,"s":"Grüße, world","no":null,"yes":true,
    "l":[3,1,2],"m":{"a":1,"b":[]},"users":[{"name":"b","age":7},{"name":"a"}]}"#;

/// The first byte picks the rules and where the text stands. Two replicas get the same, and it is JSON within its limit.
pub(super) fn expression(input: &[u8]) -> bool {
    let Some((how, Ok(text))) = input.split_first().map(|(how, text)| (how, str::from_utf8(text))) else {
        return false;
    };
    if text.len() > limits::EXPRESSION_BYTES_MAX {
        return false;
    }
    let evaluate = || {
        let mut scope = Scope::by(if how & 4 == 0 { rules::NEWEST } else { rules::OLDEST });
        scope.set("input", INPUT.as_bytes());
        scope.set_number("index", 2);
        scope.set_results([("a", Some(Bytes::from_static(br#"{"files":["x","y"]}"#))), ("b", None)]);
        (given(how % 4, text, &scope), scope.spent())
    };
    let first = evaluate();
    assert_eq!(first, evaluate(), "two replicas differ");
    let Ok(given) = first.0 else { return false };
    given.iter().for_each(|json| is_json(json));
    true
}

/// Checks a text as the gateway does, and evaluates it as a replica does.
fn given(place: u8, text: &str, scope: &Scope) -> Result<Vec<Bytes>, String> {
    match place {
        0 => expression::references(text).and_then(|_| expression::holds(text, scope)).map(|_| Vec::new()),
        1 => expression::references(text).and_then(|_| expression::items(text, scope)),
        _ => {
            let json = if place == 2 { serde_json::to_string(text).unwrap() } else { text.to_owned() };
            serde_json::from_str::<IgnoredAny>(&json).map_err(|error| error.to_string())?;
            expression::references_of_json(json.as_bytes())?;
            let built = expression::build(&json.into(), scope)?;
            assert!(built.len() <= limits::PAYLOAD_BYTES_MAX);
            Ok(vec![built])
        }
    }
}

/// A document, and behind a zero byte an input. What is accepted can be read back, put again, and started.
pub(super) fn template(input: &[u8]) -> bool {
    let mut texts = input.splitn(2, |byte| *byte == 0);
    let (document, given) = (texts.next().unwrap_or_default(), texts.next().unwrap_or_default());
    let name = Name::parse("template", "fuzzed").unwrap();
    let Ok(checked) = Template::parse(&name, document) else { return false };
    assert_eq!(Template::stored(&checked.document).as_ref(), Ok(&checked.template));
    assert_eq!(Template::parse(&name, &checked.document).ok().as_ref(), Some(&checked));
    let compiled = Compiled::new(checked.template).expect("a schema that was accepted compiles");
    let (filled, _) = compiled.prepare("input", serde_json::from_slice(given).ok());
    is_json(&template::written(&filled, &[given]));
    let Template { tasks, on_failure, .. } = &compiled.template;
    is_json(&template::render(tasks, &filled).0.0);
    match workflow::plan(tasks, on_failure.as_ref(), &Parts::new()) {
        Ok(plan) => super::rest::stored(plan),
        Err(wrong) => {
            let texts = [Some(tasks), on_failure.as_ref()].into_iter().flatten();
            let all: Vec<u8> = texts.flat_map(|text| text.0.to_vec()).collect();
            assert!(String::from_utf8_lossy(&all).contains("template"), "only a missing template may fail: {wrong:?}");
        }
    }
    true
}

fn is_json(text: &[u8]) {
    assert!(serde_json::from_slice::<IgnoredAny>(text).is_ok(), "no JSON: {}", String::from_utf8_lossy(text));
}
