use std::{
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write as _},
    os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf, absolute},
};

use clap::Args;
use navarch_config::{Yaml, quoted};
use navarch_provider::join_key::{self, JoinKey};
use navarch_util::typed;
use serde_json::json;

use crate::{failure::Failure, invocation::Invocation};

/// `navarch init DIR --hosts ...`
#[derive(Clone, Debug, Args)]
pub(crate) struct InitArguments {
    /// Output directory, which must not exist
    directory: PathBuf,
    /// Comma-separated replicas, each as HOST or HOST:PORT; a replica also uses the next port
    /// [default port: 50051]
    #[arg(long, value_delimiter = ',', required = true, value_name = "HOST,...", value_parser = parse_host)]
    hosts: Vec<Host>,
    /// Data directory of each replica; a relative path is next to its configuration file
    /// [default: /var/lib/navarch, or `data` if replicas share a host]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
}

#[derive(Clone, Debug)]
struct Host {
    name: String,
    port: u16,
}

fn parse_host(text: &str) -> Result<Host, String> {
    let invalid = || "expected HOST or HOST:PORT, such as 10.0.0.1 or [fd00::1]:50051".to_owned();
    let text = typed::name(text);
    let (name, port) =
        text.rsplit_once(':').filter(|_| !text.ends_with(']')).unwrap_or((text, "50051"));
    let port = port.parse().ok().filter(|port| (1..u16::MAX).contains(port)).ok_or_else(invalid)?;
    if name.is_empty() || (name.contains(':') && !name.starts_with('[')) {
        return Err(invalid());
    }
    Ok(Host { name: name.to_owned(), port })
}

impl Host {
    fn bare(&self) -> &str {
        self.name.trim_matches(['[', ']'])
    }

    fn is_loopback(&self) -> bool {
        self.name == "localhost"
            || self.bare().parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback())
    }

    fn address(&self, offset: u16) -> String {
        format!("{}:{}", self.name, self.port + offset)
    }

    fn listen(&self, offset: u16) -> Yaml {
        Yaml::text(if self.is_loopback() {
            self.address(offset)
        } else {
            format!(":{}", self.port + offset)
        })
    }
}

impl InitArguments {
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        if let Some((one, _)) =
            self.neighbors().find(|(one, other)| one.port.abs_diff(other.port) < 2)
        {
            return Err(Failure::usage(format!(
                "--hosts: two replicas on {} would use the same port",
                one.name
            ))
            .help(
                "each replica uses two consecutive ports; choose ports such as 50051, 50061 and \
                 50071",
            ));
        }
        navarch_config::parse(&self.configuration(0), "--hosts").map_err(Failure::invalid_file)?;
        let name = self.directory.display().to_string();
        let failed = |error| Failure::refused(format!("cannot create {name}: {error}"));
        DirBuilder::new().mode(0o700).create(&self.directory).map_err(|error| {
            failed(error)
                .help("specify a directory that does not exist yet, and whose parent exists")
        })?;
        if let Err(error) = self.write() {
            let _ = fs::remove_dir_all(&self.directory);
            return Err(failed(error));
        }
        let mut lines: Vec<_> = self
            .hosts
            .iter()
            .zip(1..)
            .map(|(host, number)| {
                format!("{name}/r{number}: the files of the replica at {}", host.address(0))
            })
            .collect();
        lines.push(format!("{name}/client.env: source this file to use the CLI as an admin"));
        lines.push(format!("{name}/certs: keep ca-key.pem offline"));
        lines.push("docs/deploy.md shows how to start the replicas.".to_owned());
        invocation.printer.result(
            &lines.join("\n"),
            &name,
            &json!({"directory": name, "replicas": self.hosts.len()}),
        )
    }

    /// Returns the pairs of replicas that share a host.
    fn neighbors(&self) -> impl Iterator<Item = (&Host, &Host)> {
        let pairs = self
            .hosts
            .iter()
            .enumerate()
            .flat_map(|(at, one)| self.hosts[..at].iter().map(move |other| (one, other)));
        pairs.filter(|(one, other)| one.name == other.name)
    }

    fn write(&self) -> io::Result<()> {
        let root = absolute(&self.directory)?;
        let (authority, token) = (root.join("certs"), hex::encode(rand::random::<[u8; 32]>()));
        let names: std::collections::BTreeSet<_> =
            self.hosts.iter().map(|host| host.bare().to_owned()).collect();
        let issued = navarch_cluster::init_tls(&authority, &Vec::from_iter(names))
            .map_err(io::Error::other)?;
        let join_key = authority.join(join_key::FILE);
        JoinKey::make(&join_key).map_err(io::Error::other)?;
        for (at, host) in self.hosts.iter().enumerate() {
            let folder = root.join(format!("r{}", at + 1));
            fs::create_dir_all(folder.join("tls"))?;
            let (_, files) = issued
                .replicas
                .iter()
                .find(|(name, _)| name == host.bare())
                .ok_or(io::ErrorKind::NotFound)?;
            for (from, to) in [
                (&files.ca, "ca.pem"),
                (&files.certificate, &format!("{}.pem", host.bare())),
                (&files.key, &format!("{}-key.pem", host.bare())),
                (&join_key, "join.key"),
            ] {
                fs::copy(from, folder.join("tls").join(to))?;
            }
            fs::write(folder.join("replica.yaml"), self.configuration(at))?;
            write_secret(&folder.join("environment"), &format!("NAVARCH_AUTH_TOKEN={token}"))?;
        }
        write_secret(&root.join("operator.token"), &token)?;
        let servers: Vec<_> =
            self.hosts.iter().map(|host| format!("https://{}", host.address(0))).collect();
        let path = |name: &str| root.join(name).display().to_string();
        let variables = [
            ("SERVER", servers.join(",")),
            ("CA_FILE", path("certs/ca.pem")),
            ("TOKEN_FILE", path("operator.token")),
        ];
        fs::write(
            root.join("client.env"),
            variables
                .map(|(name, value)| format!("export NAVARCH_{name}={}\n", quoted(&value)))
                .concat(),
        )
    }

    fn configuration(&self, at: usize) -> String {
        let (host, text) = (&self.hosts[at], |value: &str| Yaml::text(value));
        let member = |(host, number): (&Host, usize)| {
            Yaml::map([("name", text(&format!("r{number}"))), ("address", text(&host.address(1)))])
        };
        let is_shared = host.is_loopback() || self.neighbors().next().is_some();
        let data_dir =
            self.data_dir.as_deref().unwrap_or(if is_shared { "data" } else { "/var/lib/navarch" });
        let file = |suffix: &str| text(&format!("tls/{}{suffix}.pem", host.bare()));
        let (cert, key) = (("cert", file("")), ("key", file("-key")));
        let cluster = Yaml::map([
            ("replica", text(&format!("r{}", at + 1))),
            ("data_dir", text(data_dir)),
            ("peer_address", host.listen(1)),
            ("advertise_address", text(&host.address(0))),
            ("initial_replicas", Yaml::List(self.hosts.iter().zip(1..).map(member).collect())),
            ("tls", Yaml::map([("ca", text("tls/ca.pem")), cert.clone(), key.clone()])),
            ("join_key", text("tls/join.key")),
        ]);
        let server = Yaml::map([
            ("address", host.listen(0)),
            ("tls", Yaml::map([cert, key])),
            ("require_token", Yaml::Scalar("true".to_owned())),
            ("metrics", text("token")),
            // A secret goes only to the URLs in this list. The entry is the one that most sites need.
            ("secrets", Yaml::map([("SLURM_JWT", Yaml::List(vec![text(LOCAL_SLURM)]))])),
            ("backup", Yaml::map([("every", text("1h"))])),
        ]);
        Yaml::map([("cluster", cluster), ("server", server)]).write()
    }
}

/// The address of a `slurmrestd` on the replica's machine.
const LOCAL_SLURM: &str = "http://127.0.0.1:6820";

fn write_secret(path: &Path, line: &str) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
    writeln!(file, "{line}")
}
