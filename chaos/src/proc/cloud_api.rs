use std::{fs, io, path::Path};

use clap::ValueEnum;

/// The cloud API that the fake cloud emulates and the group uses to launch instances.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum CloudApi {
    /// The HTTP provider protocol
    #[default]
    Http,
    /// Lambda Cloud
    Lambda,
    /// Amazon EC2
    Aws,
    /// Google Compute Engine
    Gcp,
}

impl CloudApi {
    /// Returns the provider's configuration keys. `{cloud}` is a placeholder for the fake cloud's
    /// `host:port`.
    pub fn provider(self) -> &'static str {
        match self {
            Self::Http => "type: http, url: 'http://{cloud}'",
            Self::Lambda => {
                "type: lambda, region: us-east-1, url: 'http://{cloud}', max_calls_per_second: 100"
            }
            Self::Aws => {
                "type: aws, region: us-east-1, zone: us-east-1a, image: ami-1, url: 'http://{cloud}'"
            }
            Self::Gcp => {
                "type: gcp, project: p, region: us-central1, url: 'http://{cloud}', credentials: instance, metadata_url: \
                 'http://{cloud}'"
            }
        }
    }

    /// Returns the fake cloud's command-line arguments for this API.
    pub fn arguments(self) -> [String; 2] {
        let name = match self {
            Self::Http => "http",
            Self::Lambda => "lambda",
            Self::Aws => "aws",
            Self::Gcp => "gcp",
        };
        ["--dialect".to_owned(), name.to_owned()]
    }

    /// Returns the dummy credentials to set in each replica's environment.
    pub fn environment(self) -> Vec<(String, String)> {
        let variables = match self {
            Self::Http | Self::Gcp => &[][..],
            Self::Lambda => &[("LAMBDA_API_KEY", "key")],
            Self::Aws => &[("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "secret")],
        };
        variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    /// Writes a join key into `folder` and returns the configuration lines that follow `cluster`:
    /// the join key path, and an SSH key name, which some clouds require.
    ///
    /// # Errors
    ///
    /// Fails if the key cannot be written.
    pub fn sections(folder: &Path) -> io::Result<String> {
        let key = folder.join("join.key");
        fs::write(&key, format!("{}\n", "5a".repeat(32)))?;
        Ok(format!("  join_key: '{}'\ndefaults: {{ssh_keys: [mine]}}\n", key.display()))
    }
}
