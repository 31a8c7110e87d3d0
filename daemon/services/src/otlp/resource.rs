//! Who it is that sends: said once in each request.

use std::collections::BTreeMap;

use bravo_common::ids::NodeId;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::common::v1::{AnyValue, InstrumentationScope, KeyValue};
use opentelemetry_proto::tonic::resource::v1::Resource;

use super::settings::Settings;

/// A node, and the program that it is.
pub(super) struct Origin {
    pub(super) resource: Resource,
    pub(super) scope: InstrumentationScope,
}

impl Origin {
    pub(super) fn new(settings: &Settings, cluster: &str, node: NodeId) -> Self {
        let (version, instance, node) = (env!("CARGO_PKG_VERSION"), format!("{cluster}-{node}"), node.to_string());
        let mut attributes = BTreeMap::from([
            ("service.name", "bravo"),
            ("service.version", version),
            ("service.instance.id", &instance),
            ("bravo.cluster", cluster),
            ("bravo.node", &node),
        ]);
        attributes.extend(settings.resource.iter().map(|(key, value)| (key.as_str(), value.as_str())));
        let attributes = attributes.into_iter().map(|(key, value)| attribute(key, Value::StringValue(value.into())));
        Self {
            resource: Resource { attributes: attributes.collect(), ..Resource::default() },
            scope: InstrumentationScope { name: "bravo".into(), version: version.into(), ..Default::default() },
        }
    }
}

pub(super) fn attribute(key: &str, value: Value) -> KeyValue {
    KeyValue { key: key.into(), value: Some(AnyValue { value: Some(value) }), ..KeyValue::default() }
}
