use std::path::PathBuf;

use clap::{Args, Subcommand};
use navarch_cluster::{TlsInitError, init_tls_for};
use navarch_provider::join_key::{self, JoinKey};
use serde_json::json;

use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, message, render},
};

const COLUMNS: [Column; 4] = [
    Column::always("Host"),
    Column::always("Certificate"),
    Column::always("Key"),
    Column::always("CA"),
];

/// `navarch tls ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum TlsCommand {
    /// Create a CA and one certificate per replica, for both the peer port and the public port
    Init(InitArguments),
}

/// `navarch tls init DIR --hosts ...`
#[derive(Clone, Debug, Args)]
pub(crate) struct InitArguments {
    /// Output directory; if it already contains a CA, that CA signs the new certificates
    directory: PathBuf,
    /// Comma-separated host names or addresses of the replicas, without ports
    #[arg(long, value_delimiter = ',', required = true, value_name = "HOST,...")]
    hosts: Vec<String>,
    /// Validity period of the certificates in days, starting from yesterday
    #[arg(long, default_value_t = 3_650)]
    days: u32,
}

impl TlsCommand {
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let Self::Init(arguments) = self;
        let InitArguments { directory, hosts, days } = &arguments;
        let report = init_tls_for(directory, hosts, *days).map_err(|error| {
            let directory = arguments.directory.display();
            let message = format!("cannot create certificates in {directory}: {error}");
            match error {
                TlsInitError::NoHosts
                | TlsInitError::BadHost { .. }
                | TlsInitError::BadDays { .. } => Failure::usage(message),
                TlsInitError::File { .. }
                | TlsInitError::BadAuthorityKey { .. }
                | TlsInitError::Make { .. } => Failure::refused(message),
            }
        })?;
        let join_key = arguments.directory.join(join_key::FILE);
        JoinKey::make(&join_key).map_err(|error| {
            Failure::refused(format!("cannot create {}: {error}", join_key.display()))
        })?;
        let rows: Vec<[String; 4]> = report
            .replicas
            .iter()
            .map(|(host, files)| {
                let text = |path: &PathBuf| path.display().to_string();
                [host.clone(), text(&files.certificate), text(&files.key), text(&files.ca)]
            })
            .collect();
        print(&rows, invocation)?;
        message(
            "Next steps:\n  1. In each replica's configuration, set cluster.tls.ca, cert and key \
             to these files. server.tls.cert and key can use the same files if clients trust \
             ca.pem.\n  2. Set cluster.join_key to the same join.key on all replicas. The \
             replicas use it to authenticate the instances that they launch.\n  3. Keep \
             ca-key.pem offline.",
        );
        Ok(())
    }
}

fn print(rows: &[[String; 4]], invocation: &mut Invocation) -> Result<(), Failure> {
    let printer = &mut invocation.printer;
    match printer.format() {
        Format::Table | Format::Wide => {
            let rows: Vec<Vec<Cell>> = rows
                .iter()
                .map(|row| row.iter().map(|text| text.as_str().into()).collect())
                .collect();
            let text = render(&COLUMNS, &rows, true, printer.screen());
            printer.line(&text)
        }
        Format::Name => rows.iter().try_for_each(|[host, ..]| printer.line(host)),
        Format::Json | Format::Yaml => {
            let values: Vec<_> = rows
                .iter()
                .map(|[host, certificate, key, ca]| {
                    json!({ "host": host, "cert": certificate, "key": key, "ca": ca })
                })
                .collect();
            printer.value(&values)
        }
    }
}
