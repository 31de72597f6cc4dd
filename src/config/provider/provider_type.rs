//! The provider types, each with a table of its secret and its requirements for a pool.

use navarch_proto::fleet::ProviderSpec;

/// The default endpoint of the Lambda API.
pub const LAMBDA_URL: &str = "https://cloud.lambda.ai";

/// The value of a provider's `type` key.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, strum::Display, strum::EnumString, strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
pub enum ProviderType {
    /// Simulated machines.
    Fake,
    /// Any service that implements the HTTP provider protocol.
    Http,
    /// Lambda Labs.
    Lambda,
    /// Google Cloud.
    Gcp,
    /// Amazon Web Services.
    Aws,
    /// Existing hosts, managed over SSH.
    Static,
    /// Docker containers on the leader's machine.
    Docker,
    /// Kubernetes Pods.
    Kubernetes,
    /// A provider supplied by an application that embeds the control plane.
    Custom,
}

/// The properties of one provider type.
pub(crate) struct Properties {
    pub(crate) required: Option<RequiredKey>,
    secret: Secret,
    pub(crate) ssh_keys: SshKeys,
    pub(crate) location: Location,
    zones_start_with_region: bool,
    installs_agent: bool,
}

/// A configuration key that a provider type requires.
#[derive(Clone, Copy)]
pub(crate) enum RequiredKey {
    Url,
    Hosts,
    Image,
}

/// The environment variable that holds a provider's credential.
#[derive(Clone, Copy)]
enum Secret {
    /// The variable that `token_env` names, if any.
    Token,
    /// The variable that `api_key_env` names, or else the default variable.
    ApiKey { default_variable: &'static str, default_url: &'static str },
    /// The cloud's standard environment variable for credentials, such as `AWS_SECRET_ACCESS_KEY`.
    Fixed(&'static str),
}

/// How many named SSH keys a provider type accepts in a launch request.
#[derive(Clone, Copy)]
pub(crate) enum SshKeys {
    Any,
    AtMostOne,
    ExactlyOne,
}

/// The location that a launch request must specify.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Location {
    Optional,
    Region,
    /// A zone. The configuration needs a zone or a region.
    Zone,
}

const DEFAULTS: Properties = Properties {
    required: None,
    secret: Secret::Token,
    ssh_keys: SshKeys::Any,
    location: Location::Optional,
    zones_start_with_region: false,
    installs_agent: false,
};

const FAKE: Properties = DEFAULTS;

const HTTP: Properties = Properties { required: Some(RequiredKey::Url), ..DEFAULTS };

const LAMBDA: Properties = Properties {
    secret: Secret::ApiKey { default_variable: "LAMBDA_API_KEY", default_url: LAMBDA_URL },
    ssh_keys: SshKeys::ExactlyOne,
    location: Location::Region,
    installs_agent: true,
    ..DEFAULTS
};

const GCP: Properties = Properties {
    secret: Secret::Fixed("GOOGLE_APPLICATION_CREDENTIALS"),
    location: Location::Zone,
    zones_start_with_region: true,
    installs_agent: true,
    ..DEFAULTS
};

const AWS: Properties = Properties {
    secret: Secret::Fixed("AWS_SECRET_ACCESS_KEY"),
    ssh_keys: SshKeys::AtMostOne,
    zones_start_with_region: true,
    installs_agent: true,
    ..DEFAULTS
};

const STATIC: Properties =
    Properties { required: Some(RequiredKey::Hosts), installs_agent: true, ..DEFAULTS };

const DOCKER: Properties =
    Properties { required: Some(RequiredKey::Image), installs_agent: true, ..DEFAULTS };

const KUBERNETES: Properties =
    Properties { required: Some(RequiredKey::Image), installs_agent: true, ..DEFAULTS };

const CUSTOM: Properties = DEFAULTS;

impl ProviderType {
    /// All provider types, in the order in which messages list them.
    pub(crate) const ALL: [Self; 9] = [
        Self::Fake,
        Self::Http,
        Self::Lambda,
        Self::Gcp,
        Self::Aws,
        Self::Static,
        Self::Docker,
        Self::Kubernetes,
        Self::Custom,
    ];

    pub(crate) fn properties(self) -> &'static Properties {
        match self {
            Self::Fake => &FAKE,
            Self::Http => &HTTP,
            Self::Lambda => &LAMBDA,
            Self::Gcp => &GCP,
            Self::Aws => &AWS,
            Self::Static => &STATIC,
            Self::Docker => &DOCKER,
            Self::Kubernetes => &KUBERNETES,
            Self::Custom => &CUSTOM,
        }
    }

    /// Returns the type of a provider, or `None` if this binary does not know the type.
    pub fn of(spec: &ProviderSpec) -> Option<Self> {
        spec.r#type.parse().ok()
    }

    /// Returns the name under which the type is configured and stored.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Returns the environment variable that holds the provider's credential, or an empty string
    /// if there is none.
    pub fn secret_variable(self, spec: &ProviderSpec) -> &str {
        match self.properties().secret {
            Secret::Token => &spec.token_env,
            Secret::ApiKey { default_variable, .. } if spec.api_key_env.is_empty() => {
                default_variable
            }
            Secret::ApiKey { .. } => &spec.api_key_env,
            Secret::Fixed(variable) => variable,
        }
    }

    /// Returns the URL to which the provider's credential is sent, which `server.secrets` must
    /// allow. Returns an empty string if a cloud's default credential goes to its default endpoint.
    pub(crate) fn secret_destination(self, spec: &ProviderSpec) -> &str {
        match self.properties().secret {
            Secret::ApiKey { default_url, .. }
                if spec.url.is_empty() && !spec.api_key_env.is_empty() =>
            {
                default_url
            }
            _ => &spec.url,
        }
    }

    /// Returns whether this is a public cloud whose API Navarch calls itself.
    pub fn is_cloud(self) -> bool {
        matches!(self, Self::Lambda | Self::Gcp | Self::Aws)
    }

    /// Returns whether `zone` can belong to `region`.
    pub fn is_zone_of(self, region: &str, zone: &str) -> bool {
        !self.properties().zones_start_with_region || zone.starts_with(region)
    }

    /// Returns whether launch requests must specify a zone.
    pub fn needs_zone(self) -> bool {
        self.properties().location == Location::Zone
    }

    /// Returns whether new machines get user data that installs the agent by default.
    pub fn installs_agent(self) -> bool {
        self.properties().installs_agent
    }
}
