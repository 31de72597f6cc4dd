//! The choice of a cloud API.

use navarch_provider::fake::MachineIds;

/// The cloud API that a fake cloud emulates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Dialect {
    /// The HTTP provider protocol.
    #[default]
    Http,
    /// Lambda Cloud.
    Lambda,
    /// Amazon EC2.
    Aws,
    /// Google Compute Engine.
    Gcp,
}

impl Dialect {
    /// Returns the format of machine IDs in this cloud.
    pub(crate) fn ids(self) -> MachineIds {
        match self {
            Self::Http => MachineIds::Native,
            Self::Aws => MachineIds::Ec2,
            // On Lambda and Google Cloud, a machine's name serves as its ID, because that is the
            // only ID that the machine can read about itself.
            Self::Lambda | Self::Gcp => MachineIds::Names,
        }
    }
}
