//! Describes the unary methods in OpenAPI 3.1, as the Connect protocol serves them with JSON. Types
//! follow <https://protobuf.dev/programming-guides/json/>.

use std::sync::LazyLock;

use axum::{Router, http::header, routing::get};
use navarch_fleet::role_word;
use prost_reflect::{
    DescriptorPool, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
};
use serde_json::{Map, Value, json};

use crate::dispatch::routes::{self, Route};

type Schemas = Map<String, Value>;

/// Returns the route `/openapi.json`. It reveals nothing about the fleet, and needs no token.
pub fn openapi_route() -> Router {
    static TEXT: LazyLock<String> = LazyLock::new(|| openapi().to_string());
    Router::new().route(
        "/openapi.json",
        get(async || ([(header::CONTENT_TYPE, "application/json")], TEXT.as_str())),
    )
}

/// Returns the OpenAPI description.
pub fn openapi() -> Value {
    let pool = DescriptorPool::decode(navarch_proto::DESCRIPTORS).unwrap_or_default();
    let (mut paths, mut schemas) = (Map::new(), Schemas::new());
    for service in pool.services() {
        for method in service.methods().filter(|method| !method.is_server_streaming()) {
            let path = format!("/{}/{}", service.full_name(), method.name());
            if let Some(route) = routes::find(&path) {
                paths.insert(path, json!({"post": operation(&method, route, &mut schemas)}));
            }
        }
    }
    let text = json!({"type": "string"});
    let details = json!({"type": "array", "items": {"type": "object", "properties": {"type": text, "value": text}}});
    let properties = json!({"code": text, "message": text, "details": details});
    schemas.insert(
        "Error".to_owned(),
        json!({"type": "object", "required": ["code"], "properties": properties}),
    );
    json!({
        "openapi": "3.1.0",
        "info": {"title": "Navarch", "version": env!("CARGO_PKG_VERSION")},
        "paths": paths,
        "components": {
            "schemas": schemas,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
    })
}

fn operation(method: &MethodDescriptor, route: Route, schemas: &mut Schemas) -> Value {
    let content = |schema: Value| json!({"application/json": {"schema": schema}});
    let caller = match route {
        Route { is_public: true, .. } => "none".to_owned(),
        Route { agents: true, role, .. } => format!("agent or {}", role_word(role)),
        Route { role, .. } => role_word(role).to_owned(),
    };
    json!({
        "operationId": method.name(),
        "tags": [method.parent_service().name()],
        "description": comment(&method.parent_file(), method.path()),
        "x-role": caller,
        "security": if route.is_public { json!([]) } else { json!([{"token": []}]) },
        "parameters": [{
            "name": "navarch-request-id",
            "in": "header",
            "description": "Writes with the same ID take effect only once.",
            "schema": {"type": "string", "pattern": "^[!-~]{1,128}$"},
        }],
        "requestBody": {"required": true, "content": content(message(&method.input(), schemas))},
        "responses": {
            "200": {
                "description": "Fields that have their default value are omitted.",
                "content": content(message(&method.output(), schemas)),
            },
            "default": {"description": "The call failed.", "content": content(reference("Error"))},
        },
    })
}

fn reference(name: &str) -> Value {
    json!({"$ref": format!("#/components/schemas/{name}")})
}

fn message(descriptor: &MessageDescriptor, schemas: &mut Schemas) -> Value {
    if descriptor.full_name() == "google.protobuf.Timestamp" {
        return json!({"type": "string", "format": "date-time"});
    }
    let name = descriptor.full_name().trim_start_matches("navarch.");
    if !schemas.contains_key(name) {
        // Insert a placeholder schema first, so that a recursive message type does not cause
        // infinite recursion.
        schemas.insert(name.to_owned(), Value::Null);
        let properties: Map<_, _> = descriptor
            .fields()
            .map(|one| (one.json_name().to_owned(), field(&one, schemas)))
            .collect();
        let description = comment(&descriptor.parent_file(), descriptor.path());
        schemas[name] =
            json!({"type": "object", "description": description, "properties": properties});
    }
    reference(name)
}

fn field(field: &FieldDescriptor, schemas: &mut Schemas) -> Value {
    let mut schema = match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let values = of_kind(&entry.map_entry_value_field().kind(), schemas);
            json!({"type": "object", "additionalProperties": values})
        }
        kind if field.is_list() => json!({"type": "array", "items": of_kind(&kind, schemas)}),
        kind => of_kind(&kind, schemas),
    };
    schema["description"] = comment(&field.parent_file(), field.path()).into();
    schema
}

fn of_kind(kind: &Kind, schemas: &mut Schemas) -> Value {
    let integer = |min: i64, max: i64| json!({"type": "integer", "minimum": min, "maximum": max});
    match kind {
        Kind::Bool => json!({"type": "boolean"}),
        Kind::String => json!({"type": "string"}),
        Kind::Bytes => json!({"type": "string", "format": "byte"}),
        Kind::Double | Kind::Float => {
            json!({"oneOf": [{"type": "number"}, {"type": "string", "enum": ["NaN", "Infinity", "-Infinity"]}]})
        }
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => integer(i32::MIN.into(), i32::MAX.into()),
        Kind::Uint32 | Kind::Fixed32 => integer(0, u32::MAX.into()),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => {
            json!({"type": "string", "pattern": "^-?[0-9]{1,19}$"})
        }
        Kind::Uint64 | Kind::Fixed64 => json!({"type": "string", "pattern": "^[0-9]{1,20}$"}),
        Kind::Enum(names) => {
            let names: Vec<_> = names.values().map(|one| one.name().to_owned()).collect();
            json!({"type": "string", "enum": names})
        }
        Kind::Message(descriptor) => message(descriptor, schemas),
    }
}

fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations =
        file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location);
    let text = locations.find(|one| one.path == path).map_or("", |one| one.leading_comments());
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
