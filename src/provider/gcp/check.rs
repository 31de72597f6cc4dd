//! Validates a launch request. Compute Engine has no dry run, so this module checks the request's
//! template and the caller's permissions.

use reqwest::{Method, StatusCode};
use serde::Deserialize;
use serde_json::json;

use super::{GcpProvider, errors::refused, launch::zone_of, template::Template};
use crate::{Order, OrderCheck, OrderTerms, ProviderError, call_kind::Kind};

const RESOURCE_MANAGER: &str = "https://cloudresourcemanager.googleapis.com";

/// The project permissions that every launch and termination needs. Source: "IAM Permissions" of
/// `instances.insert`, Compute Engine API reference. Networks, images and templates are left out,
/// because a permission granted on such a resource is not visible at the project level.
const PERMISSIONS: [&str; 8] = [
    "compute.instances.create",
    "compute.instances.delete",
    "compute.instances.get",
    "compute.instances.list",
    "compute.instances.setLabels",
    "compute.instances.setMetadata",
    "compute.disks.create",
    "compute.zoneOperations.get",
];

/// An optional permission, which is needed only to restart an unresponsive machine.
const RESET: &str = "compute.instances.reset";

#[derive(Deserialize)]
struct PermissionList {
    #[serde(default)]
    permissions: Vec<String>,
}

impl GcpProvider {
    pub(super) async fn check(&self, order: &Order) -> Result<OrderCheck, ProviderError> {
        let terms = OrderTerms::of(order)?;
        let template = self.template(&terms).await?;
        if matches!(template, Template::Missing) {
            let name = terms.option("instance_template");
            let message =
                format!("there is no instance template {name}; correct `instance_template`");
            return Err(ProviderError::Invalid(message));
        }
        let body = self.insert.body(&terms, zone_of(&terms)?, &template)?;
        let by_field = [
            ("tags", "compute.instances.setTags"),
            ("serviceAccounts", "compute.instances.setServiceAccount"),
        ];
        let by_field = by_field.into_iter().filter(|(field, _)| body.get(field).is_some());
        let needed: Vec<_> = PERMISSIONS.into_iter().chain(by_field.map(|(_, one)| one)).collect();
        let mut check = OrderCheck::default();
        if template.has_user_data() && !terms.spec.user_data.is_empty() {
            let text = "the pool's user data overrides the instance template's user data; move the \
                template's commands to `user_data_file`, or set `user_data: none`";
            check.warnings.push(text.to_owned());
        }
        match self.granted(&[&needed[..], &[RESET]].concat()).await {
            Err(error) => check.warnings.push(format!("cannot test the permissions: {error}")),
            Ok(granted) => {
                let lacking = needed.iter().filter(|one| !granted.iter().any(|has| has == **one));
                let lacking = lacking.copied().collect::<Vec<_>>().join(", ");
                if !lacking.is_empty() {
                    let project = &self.project;
                    let message = format!(
                        "the credentials lack access; grant these permissions in project \
                         {project}: {lacking}"
                    );
                    return Err(ProviderError::Unauthorized(message));
                }
                if !granted.iter().any(|has| has == RESET) {
                    check.warnings.push(format!("restarts need the permission {RESET}"));
                }
                check.shown =
                    "the project's permissions allow the launch; Google has no dry run".to_owned();
            }
        }
        Ok(check)
    }

    /// Returns the subset of `permissions` that the credentials have on the project. Source:
    /// `projects.testIamPermissions`, Cloud Resource Manager API v1.
    async fn granted(&self, permissions: &[&str]) -> Result<Vec<String>, ProviderError> {
        let api = self.services.api(self.services.url_or(RESOURCE_MANAGER))?;
        let method = format!("{}:testIamPermissions", self.project);
        let request =
            self.authorized(api.request(Method::POST, &["v1", "projects", &method])).await?;
        let reply =
            api.send(request.json(&json!({ "permissions": permissions })), Kind::Read).await?;
        match reply.status {
            StatusCode::OK => Ok(Kind::Read.decode_proto::<PermissionList>(&reply)?.permissions),
            _ => Err(refused(Kind::Read, &reply)),
        }
    }
}
