use clap::{Args, ValueEnum};
use navarch_fleet::some_of;
use navarch_topology::{Member, NodeNames, slurm_block, slurm_tree};
use navarch_util::counted;

use super::nodes;
use crate::{failure::Failure, invocation::Invocation, output::message};

/// `navarch topology export`
#[derive(Clone, Debug, Args)]
pub(super) struct ExportArguments {
    /// Format of the file
    #[arg(long, value_enum)]
    format: FileFormat,
    /// How nodes are named in Slurm
    #[arg(long, value_enum, default_value = "hostname")]
    names: NamesChoice,
    /// Block sizes for slurm-block, such as 16,32 [default: the size of the smallest domain]
    #[arg(long, value_name = "SIZES", value_delimiter = ',')]
    block_sizes: Vec<usize>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FileFormat {
    /// For TopologyPlugin=topology/tree
    SlurmTree,
    /// For TopologyPlugin=topology/block, with nodes that are defined in slurm.conf
    SlurmBlock,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NamesChoice {
    /// The host name without its DNS domain
    Hostname,
    /// The node ID
    NodeId,
}

impl ExportArguments {
    pub(super) async fn run(self, pool: &str, invocation: &mut Invocation) -> Result<(), Failure> {
        if matches!(self.format, FileFormat::SlurmTree) && !self.block_sizes.is_empty() {
            return Err(Failure::usage("the slurm-tree format does not support block sizes")
                .help("remove --block-sizes, or use --format slurm-block"));
        }
        let nodes = nodes::fetch(pool, invocation).await?;
        let members: Vec<_> = nodes.iter().map(Member::from).collect();
        let names = match self.names {
            NamesChoice::Hostname => NodeNames::HostName,
            NamesChoice::NodeId => NodeNames::NodeId,
        };
        let export = match self.format {
            FileFormat::SlurmTree => slurm_tree(&members, names),
            FileFormat::SlurmBlock => slurm_block(&members, names, &self.block_sizes),
        };
        let export = export
            .map_err(|error| Failure::refused(format!("cannot export the topology: {error}")))?;
        invocation.printer.text(&export.text)?;
        if !export.omitted.is_empty() {
            message(&format!(
                "warning: the file omits {} in blocks smaller than the first block size: {}; set \
                 their locations, or lower --block-sizes",
                counted(export.omitted.len(), "node"),
                some_of(&export.omitted, 5)
            ));
        }
        Ok(())
    }
}
