//! Finds, configures and starts each system. All listen on loopback or on virtual links, with telemetry and update
//! checks off.
#![expect(clippy::disallowed_methods, reason = "real processes run in real time")]

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use protocol_api::S3_REGION;
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};

use super::cluster::{Cluster, NODES, random_hex};
use super::plan::{CompareArgs, System};
use crate::harness::cables::Cable;
use crate::harness::{self, find_on_path, free_ports};

const READY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

/// For 15 s after it starts, a SeaweedFS master waits for volume servers and stalls all but the first write.
const SEAWEEDFS_WARM_UP: Duration = Duration::from_secs(16);

impl System {
    pub(super) const fn program_name(self) -> &'static str {
        match self {
            Self::Shoal => "shoald",
            Self::Seaweedfs | Self::SeaweedfsFsync => "weed",
            Self::Garage => "garage",
            Self::Minio => "minio",
        }
    }

    /// Describes the deployment and what an acknowledged write guarantees.
    pub(super) const fn settings(self) -> &'static str {
        match self {
            Self::Shoal => {
                "Three peers, three replicas. Data and metadata are synced on a quorum before the response"
            }
            Self::Seaweedfs => {
                "Master, three volume servers and one filer; replication `002`. No fsync, and one copy of the metadata"
            }
            Self::SeaweedfsFsync => {
                "As SeaweedFS, with every write to a volume file synced (`chattr +S`). The metadata is not synced"
            }
            Self::Garage => {
                "Three nodes, `replication_factor = 3`, with `data_fsync` and `metadata_fsync` on"
            }
            Self::Minio => {
                "One process with three erasure-coded drives. No network hop and half the bytes written, so a reference only"
            }
        }
    }
}

/// A system whose executable was found.
#[derive(Debug)]
pub(super) struct Installed {
    pub(super) system: System,
    program: PathBuf,
}

impl Installed {
    /// Returns `None` if a rival is not on `PATH`. A missing `shoald` is an error.
    pub(super) fn find(system: System) -> anyhow::Result<Option<Self>> {
        let name = system.program_name();
        let found = match system {
            System::Shoal => Some(harness::program(name)?),
            System::Seaweedfs | System::SeaweedfsFsync | System::Garage | System::Minio => {
                find_on_path(name)
            }
        };
        let Some(program) = found else { return Ok(None) };
        Ok(Some(Self { system, program: std::path::absolute(program)? }))
    }

    /// Returns the version that the executable reports.
    pub(super) fn version(&self) -> anyhow::Result<String> {
        let argument = if self.system.program_name() == "weed" { "version" } else { "--version" };
        let text = output(Command::new(&self.program).arg(argument))?;
        // The first word names the program. SeaweedFS and MinIO put one more before the version.
        let skipped = if matches!(self.system, System::Shoal | System::Garage) { 1 } else { 2 };
        let version = text.split_whitespace().nth(skipped);
        Ok(version.with_context(|| format!("unexpected version output {text:?}"))?.to_owned())
    }

    /// Starts the system in a new directory under `parent`. It may not serve requests yet.
    pub(super) async fn start(&self, parent: &Path, args: &CompareArgs) -> anyhow::Result<Cluster> {
        let mut cluster = Cluster::new(parent)?;
        if let Some(millis) = args.sync_ms {
            cluster.add_slow_disks(Duration::from_millis(millis.into())).await?;
        }
        match self.system {
            System::Shoal => cluster.start_shoal(&args.flags).await?,
            System::Seaweedfs | System::SeaweedfsFsync => {
                let hosts = vec![SeaweedHost::default(); usize::from(NODES)];
                let syncs = self.system == System::SeaweedfsFsync;
                start_seaweedfs(&mut cluster, &self.program, &hosts, syncs).await?;
            }
            System::Garage => start_garage(&mut cluster, &self.program).await?,
            System::Minio => start_minio(&mut cluster, &self.program)?,
        }
        Ok(cluster)
    }
}

/// Repeats a startup step until it succeeds, a server exits or the timeout passes.
pub(in crate::bench) async fn retry<T, F: Future<Output = anyhow::Result<T>>>(
    cluster: &Cluster,
    attempt: impl Fn() -> F,
) -> anyhow::Result<T> {
    let start = Instant::now();
    loop {
        cluster.check_running()?;
        match tokio::time::timeout(READY_TIMEOUT, attempt()).await? {
            Err(_) if start.elapsed() < READY_TIMEOUT => tokio::time::sleep(POLL).await,
            outcome => return outcome.context("the system did not become ready"),
        }
    }
}

/// The machine of one SeaweedFS volume server. The default is loopback.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::bench) struct SeaweedHost {
    pub(in crate::bench) cable: Option<Cable>,
    /// Whether the machine is in a second data centre, which then holds one of the three replicas.
    pub(in crate::bench) is_distant: bool,
}

impl SeaweedHost {
    fn address(self) -> String {
        self.cable.map_or_else(|| "127.0.0.1".to_owned(), Cable::peer_address)
    }
}

/// Starts a volume server on each host. The first host also runs the master and the S3 gateway.
pub(in crate::bench) async fn start_seaweedfs(
    cluster: &mut Cluster,
    weed: &Path,
    hosts: &[SeaweedHost],
    syncs: bool,
) -> anyhow::Result<()> {
    let gateway = *hosts.first().context("SeaweedFS needs a host")?;
    let address = gateway.address();
    let has_sites = hosts.iter().any(|host| host.is_distant);
    let server = |cluster: &Cluster, host: SeaweedHost, role: &str, (http, grpc): (u16, u16)| {
        let mut command = cluster.command_on(host.cable, weed);
        command.arg(role).arg(format!("-ip={}", host.address()));
        command.args([format!("-port={http}"), format!("-port.grpc={grpc}")]);
        command
    };
    let ports = seaweedfs_ports()?;
    let master = format!("-master={address}:{}", ports.0);
    cluster.create_dir(0, "master")?;
    let mut command = server(cluster, gateway, "master", ports);
    command.args(["-mdir=master", "-peers=none", "-telemetry=false"]);
    command.arg(if has_sites { "-defaultReplication=101" } else { "-defaultReplication=002" });
    cluster.spawn("master", &mut command)?;
    // The others back off for seconds if their first connection fails.
    let connect =
        || async { Ok(tokio::net::TcpStream::connect((address.as_str(), ports.1)).await?) };
    retry(cluster, connect).await?;
    let warm_up = tokio::time::sleep(SEAWEEDFS_WARM_UP);

    for (node, host) in hosts.iter().enumerate() {
        let name = format!("volume{node}");
        let dir = cluster.create_dir(node, &name)?;
        let mut command = server(cluster, *host, "volume", seaweedfs_ports()?);
        if has_sites {
            command.arg(if host.is_distant { "-dataCenter=distant" } else { "-dataCenter=home" });
        }
        if syncs {
            make_synchronous(&dir)?;
            // SeaweedFS's own fsync option covers only the volume file, and not its index.
            let index = format!("index{node}");
            cluster.create_dir(node, &index)?;
            command.arg(format!("-dir.idx={index}"));
        }
        cluster.spawn(&name, command.arg(&master).arg(format!("-dir={name}")).arg("-max=64"))?;
    }

    // The filer's default store.
    cluster.create_dir(0, "filerldb2")?;
    let mut command = server(cluster, gateway, "filer", seaweedfs_ports()?);
    let (s3, s3_grpc) = seaweedfs_ports()?;
    command.arg(&master).args(["-localSocket=filer.sock", "-s3", "-s3.localSocket=s3.sock"]);
    command.args([format!("-s3.port={s3}"), format!("-s3.port.grpc={s3_grpc}")]);
    command.arg("-s3.port.iceberg=0");
    if has_sites {
        command.args(["-dataCenter=home", "-s3.dataCenter=home"]);
    }
    command.env("AWS_ACCESS_KEY_ID", &cluster.credentials.access_key);
    command.env("AWS_SECRET_ACCESS_KEY", &cluster.credentials.secret_key);
    cluster.endpoints.push(format!("{address}:{s3}"));
    cluster.spawn("filer", &mut command)?;
    warm_up.await;
    Ok(())
}

/// Makes the file system sync every write to the files that are created in `dir`.
///
/// The S3 gateway of SeaweedFS 4.18 ignores `fs.configure -fsync`: its uploads then cause no sync at all.
fn make_synchronous(dir: &Path) -> anyhow::Result<()> {
    let file = fs::File::open(dir)?;
    ioctl_getflags(&file)
        .and_then(|flags| ioctl_setflags(&file, flags | IFlags::SYNC))
        .context("the file system does not support `chattr +S`; choose another with --dir")
}

/// Returns free HTTP and gRPC ports. The S3 gateway assumes that they are 10,000 apart.
fn seaweedfs_ports() -> anyhow::Result<(u16, u16)> {
    for _ in 0..100 {
        let port = free_port()?;
        // Both stay below the ephemeral range.
        let other = if port < 21_000 { port + 10_000 } else { port - 10_000 };
        if TcpListener::bind(("127.0.0.1", other)).is_ok() {
            return Ok((port.min(other), port.max(other)));
        }
    }
    bail!("no free pair of ports for SeaweedFS")
}

async fn start_garage(cluster: &mut Cluster, garage: &Path) -> anyhow::Result<()> {
    let command = |cluster: &Cluster, node: u8| {
        let mut command = cluster.command(garage);
        // By default, Garage logs every request.
        command.env("RUST_LOG", "warn").arg("-c").arg(format!("node{node}.toml"));
        command
    };
    let rpc_secret = random_hex(32)?;
    for node in 0..NODES {
        cluster.create_dir(node.into(), &format!("node{node}"))?;
        let (rpc, s3) = (free_port()?, free_port()?);
        let config = format!(
            "metadata_dir = 'node{node}/meta'\n\
             data_dir = 'node{node}/data'\n\
             replication_factor = {NODES}\n\
             metadata_fsync = true\n\
             data_fsync = true\n\
             rpc_bind_addr = '127.0.0.1:{rpc}'\n\
             rpc_public_addr = '127.0.0.1:{rpc}'\n\
             rpc_secret = '{rpc_secret}'\n\
             [s3_api]\n\
             s3_region = '{S3_REGION}'\n\
             api_bind_addr = '127.0.0.1:{s3}'\n"
        );
        fs::write(cluster.dir().join(format!("node{node}.toml")), config)?;
        let mut server = command(cluster, node);
        cluster.spawn(&format!("node{node}"), server.arg("server"))?;
        cluster.endpoints.push(format!("127.0.0.1:{s3}"));
    }

    let cluster = &*cluster;
    let admin = async |node: u8, args: &[&str]| {
        retry(cluster, || async { output(command(cluster, node).args(args)) }).await
    };
    for node in 0..NODES {
        let address = admin(node, &["node", "id", "-q"]).await?;
        for earlier in 0..node {
            admin(earlier, &["node", "connect", address.trim()]).await?;
        }
        let (id, _) = address.split_once('@').context("Garage printed no node address")?;
        admin(0, &["layout", "assign", "-z", &format!("z{node}"), "-c", "1T", id]).await?;
    }
    admin(0, &["layout", "apply", "--version", "1"]).await?;
    let key = &cluster.credentials;
    admin(0, &["key", "import", "--yes", &key.access_key, &key.secret_key]).await?;
    admin(0, &["key", "allow", "--create-bucket", &key.access_key]).await?;
    Ok(())
}

fn start_minio(cluster: &mut Cluster, minio: &Path) -> anyhow::Result<()> {
    let endpoint = format!("127.0.0.1:{}", free_port()?);
    let mut command = cluster.command(minio);
    command.args(["server", "--address", &endpoint]);
    for drive in 0..usize::from(NODES) {
        command.arg(cluster.create_dir(drive, &format!("drive{drive}"))?.canonicalize()?);
    }
    // Without `MINIO_CI_CD`, MinIO refuses drives on the root file system.
    command.env("MINIO_CI_CD", "1").env("MINIO_BROWSER", "off");
    command.env("MINIO_UPDATE", "off").env("MINIO_CALLHOME_ENABLE", "off");
    command.env("MINIO_ROOT_USER", &cluster.credentials.access_key);
    command.env("MINIO_ROOT_PASSWORD", &cluster.credentials.secret_key);
    cluster.endpoints.push(endpoint);
    cluster.spawn("server", &mut command)
}

fn free_port() -> anyhow::Result<u16> {
    free_ports(1)?.pop().context("no free port")
}

/// Runs a command and returns its standard output.
fn output(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.output().with_context(|| format!("cannot run {program}"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} failed: {}", errors.trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
