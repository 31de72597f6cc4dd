//! Merges instance templates into insert requests. A field in the request overrides
//! the template's value, and a list replaces the template's whole list. Source: "Create a VM from
//! an instance template", Compute Engine.

use serde_json::{Value, json};

use crate::OrderTerms;

/// An instance template, or the lack of one.
#[derive(Clone, Default)]
pub(super) enum Template {
    #[default]
    Absent,
    /// The named template does not exist. Google reports that error when it receives the launch.
    Missing,
    /// The instance template was fetched. The value is its `properties` object.
    Read(Value),
}

/// Returns the path of a template that is given by its name, by a path or by a URL.
pub(super) fn path(project: &str, given: &str) -> String {
    match given.find("projects/") {
        Some(start) => given[start..].to_owned(),
        None if given.contains('/') => format!("projects/{project}/{given}"),
        None => format!("projects/{project}/global/instanceTemplates/{given}"),
    }
}

impl Template {
    /// Returns whether the template has a value for a field of the instance.
    pub(super) fn sets(&self, field: &str) -> bool {
        match self {
            Self::Absent => false,
            Self::Missing => true,
            Self::Read(properties) => {
                let value = &properties[field];
                let value = if field == "tags" { &value["items"] } else { value };
                !value.is_null() && value.as_array().is_none_or(|list| !list.is_empty())
            }
        }
    }

    fn list(&self, pointer: &str) -> Vec<Value> {
        let Self::Read(properties) = self else { return Vec::new() };
        properties.pointer(pointer).and_then(Value::as_array).cloned().unwrap_or_default()
    }

    pub(super) fn has_user_data(&self) -> bool {
        self.list("/metadata/items").iter().any(|item| item["key"] == "user-data")
    }

    /// Merges the template's metadata items into the request's items (`own`), which take
    /// precedence. SSH keys are combined instead.
    pub(super) fn with_metadata(&self, mut own: Vec<Value>) -> Vec<Value> {
        let count = own.len();
        for item in self.list("/metadata/items") {
            match own[..count].iter_mut().find(|one| one["key"] == item["key"]) {
                None => own.push(item),
                Some(keys) if item["key"] == "ssh-keys" => {
                    let both =
                        [&item["value"], &keys["value"]].map(|one| one.as_str().unwrap_or(""));
                    keys["value"] = json!(both.join("\n"));
                }
                Some(_) => {}
            }
        }
        own
    }

    /// Returns the template's disks with the pool's boot disk settings applied, or `None` if the
    /// template has no disks or the pool has no such settings.
    pub(super) fn disks_for(&self, terms: &OrderTerms, zone: &str) -> Option<Value> {
        let size = terms.disk_gb_or("");
        let own =
            [("sourceImage", &terms.image), ("diskSizeGb", &size), ("diskType", &terms.disk_type)];
        let own: Vec<_> = own.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        let mut disks = self.list("/disks");
        if own.is_empty() || disks.is_empty() {
            return None;
        }
        for disk in disks.iter_mut().filter(|disk| disk["initializeParams"].is_object()) {
            let is_boot = disk["boot"] == true;
            let made = &mut disk["initializeParams"];
            for (field, value) in own.iter().filter(|_| is_boot) {
                made[*field] = json!(value);
            }
            // A template gives a disk type by name, but an insert request needs the type's zonal
            // path.
            if let Some(name) = made["diskType"].as_str().filter(|name| !name.contains('/')) {
                made["diskType"] = json!(format!("zones/{zone}/diskTypes/{name}"));
            }
        }
        Some(disks.into())
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::ProviderSpec;

    use super::*;
    use crate::{OrderSpec, cloud::CloudOptions, gcp::insert::InsertOptions};

    #[test]
    fn gcp_insert_request_omits_settings_from_the_instance_template_but_merges_its_metadata() {
        let template = Template::Read(json!({
            "disks": [
                {"boot": true, "initializeParams": {"sourceImage": "old", "diskType": "pd-ssd"}},
                {"initializeParams": {"diskType": "local-ssd"}},
            ],
            "networkInterfaces": [{"nicType": "GVNIC"}],
            "scheduling": {"onHostMaintenance": "TERMINATE"},
            "metadata": {"items": [{"key": "startup-script", "value": "s"}, {"key": "user-data"}]},
        }));
        let options = InsertOptions::new(CloudOptions(&ProviderSpec::default()));
        let spec = OrderSpec { user_data: "ours".into(), ..OrderSpec::default() };
        let terms = OrderTerms { spec, ..OrderTerms::default() };
        let body = options.body(&terms, "z", &template).unwrap();
        let fields: Vec<_> = body.as_object().unwrap().keys().cloned().collect();
        assert_eq!(fields.len(), 4, "only name, type, labels and metadata: {fields:?}");
        let items = body["metadata"]["items"].as_array().unwrap();
        assert_eq!((&items[0]["value"], &items[2]["value"]), (&json!("ours"), &json!("s")));

        let body =
            options.body(&OrderTerms { image: "new".into(), ..terms }, "z", &template).unwrap();
        let boot = json!({"sourceImage": "new", "diskType": "zones/z/diskTypes/pd-ssd"});
        assert_eq!(body["disks"][0]["initializeParams"], boot);
        assert_eq!(body["disks"][1]["initializeParams"]["diskType"], "zones/z/diskTypes/local-ssd");
    }

    #[test]
    fn fuzz_gcp_instance_template_is_merged_into_a_launch_request_without_panic() {
        const WORDS: [&str; 2] = ["ssh-keys", "user-data"];
        let seed = r#"{"disks": [{"boot": true, "initializeParams": {"diskType": "d"}}, 1],
            "tags": 2, "metadata": {"items": [{"key": "k", "value": "v"}, {"key": "l"}, 3]}}"#;
        let options = InsertOptions::new(CloudOptions(&ProviderSpec::default()));
        let terms = OrderTerms { image: "new".into(), ..OrderTerms::default() };
        navarch_fuzz::Target::document("gcp-template", &WORDS).cases(500).seed(seed).check(
            |input| {
                let template = Template::Read(serde_json::from_slice(input).unwrap_or_default());
                let _ = options.body(&terms, "z", &template);
            },
        );
    }
}
