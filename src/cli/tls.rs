use std::path::PathBuf;

use clap::{Args, Subcommand};
use navarch_cluster::{TlsInitError, init_tls_for};
use navarch_provider::join_key::{self, JoinKey};
use serde_json::json;

use super::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, message, render},
};

const COLUMNS: [Column; 4] = [
    Column::always("Host"),
    Column::always("Certificate"),
    Column::always("Key"),
    Column::always("Authority"),
];

/// `navarch tls ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum TlsCommand {
    /// Make a certificate authority and one certificate a replica, for the peer port and the public one
    Init(InitArguments),
}

/// `navarch tls init DIR --hosts ...`
#[derive(Clone, Debug, Args)]
pub(crate) struct InitArguments {
    /// Where the files go; an authority that is there already signs the new certificates
    directory: PathBuf,
    /// The replicas' hosts as the others reach them, comma-separated, without ports
    #[arg(long, value_delimiter = ',', required = true, value_name = "HOST,...")]
    hosts: Vec<String>,
    /// For how long the certificates are valid, from yesterday on
    #[arg(long, default_value_t = 3_650)]
    days: u32,
}

impl TlsCommand {
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let Self::Init(arguments) = self;
        let InitArguments { directory, hosts, days } = &arguments;
        let report = init_tls_for(directory, hosts, *days).map_err(|error| {
            let directory = arguments.directory.display();
            let message = format!("cannot make certificates in {directory}: {error}");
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
            Failure::refused(format!("cannot make {}: {error}", join_key.display()))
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
            "name the files as cluster.tls.ca, cert and key in each replica's configuration; server.tls.cert and key may name \
             the same ones, for clients that trust ca.pem; keep ca-key.pem offline; give all replicas the same join.key as \
             cluster.join_key, by which they know the machines that they buy",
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
