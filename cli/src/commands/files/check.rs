//! `shoal check`: compares two folders by content, and names the differences.

use cli_base::failure::Failure;
use cli_base::pattern::Pattern;
use cli_base::{human, output};
use cli_client::endpoint::Endpoints;
use cli_client::profile::{self, ConnectionOptions};
use cli_sync::Side;
use cli_sync::one_way::{Checked, Comparison, Discrepancy, check};
use cli_transfer::filter::Filter;
use cli_transfer::remote::Folder;
use cli_transfer::report::Report;
use protocol_base::{Fault, Kind};

use crate::args::Common;
use crate::args::parse::usage_fault;
use crate::args::sync::{CheckArgs, Location};
use crate::paths::Resolver;

enum Opened<'a> {
    Local(&'a std::path::Path),
    Remote(Box<(Endpoints, Folder)>),
}

impl<'a> Opened<'a> {
    async fn of(location: &'a Location, options: &ConnectionOptions) -> Result<Self, Fault> {
        match location {
            Location::Local(path) if path.is_dir() => Ok(Self::Local(path)),
            Location::Local(path) if path.exists() => Err(usage_fault(&format!(
                "{} is a file, but check compares folders",
                path.display()
            ))),
            Location::Local(path) => {
                let path = path.display();
                Err(Fault::new(
                    Kind::NotFound,
                    format!(
                        "{path} is not a local directory; write a remote folder as shoal://{path}"
                    ),
                ))
            }
            Location::Remote(path) => {
                let endpoints = profile::endpoints(options)?;
                let paths = Resolver::new(&endpoints);
                let folder = match Box::pin(paths.find_folder(path)).await {
                    Ok(folder) => folder,
                    Err(fault) => return Err(Box::pin(paths.explain(fault)).await),
                };
                Ok(Self::Remote(Box::new((endpoints, folder))))
            }
            Location::Cluster => Err(usage_fault("expected a folder after shoal://")),
        }
    }

    fn checked(&self) -> Checked<'_> {
        match self {
            Self::Local(path) => Checked::Local(path),
            Self::Remote(remote) => {
                Checked::Remote(Side { endpoints: &remote.0, folder: &remote.1 })
            }
        }
    }
}

pub(crate) async fn run(options: &Common, args: &CheckArgs) -> Result<(), Failure> {
    let second = match (&args.to_profile, &args.b) {
        (Some(_), Location::Local(_)) => {
            return Err(usage_fault("--to-profile needs a remote B").into());
        }
        (Some(name), _) => ConnectionOptions::of_profile(name),
        (None, _) => options.connection(),
    };
    let (a, b) =
        (Opened::of(&args.a, &options.connection()).await?, Opened::of(&args.b, &second).await?);
    let patterns = match (&a, &b) {
        (Opened::Local(root), _) | (_, Opened::Local(root)) => {
            Pattern::for_tree(&args.exclude, root)
        }
        (Opened::Remote(_), Opened::Remote(_)) => args.exclude.clone(),
    };
    let (filter, report) = (&Filter { patterns, no_hidden: args.no_hidden }, &Report::new(true));
    let comparison = Box::pin(check(a.checked(), b.checked(), filter, report)).await?;
    report.warn_of_exclusions();
    let status = match comparison.differences.is_empty() {
        true => Ok(()),
        false => Err(Failure::Status(Kind::Conflict.exit_status())),
    };
    let printed = if options.json { output::json(&comparison) } else { print(&comparison, report) };
    report.status().and(status).and(printed)
}

fn print(Comparison { equal, differences }: &Comparison, report: &Report) -> Result<(), Failure> {
    for (path, discrepancy) in differences {
        let label = match discrepancy {
            Discrepancy::OnlyInA => "only in A",
            Discrepancy::OnlyInB => "only in B",
            Discrepancy::Differs => "differs",
            Discrepancy::Lost => "lost",
        };
        output::whole_line(&output::plain(&format!("{label:<9}  {path}")))?;
    }
    let rest = if report.status().is_err() { "; some files could not be compared" } else { "" };
    let differences = human::count(differences.len() as u64, "difference");
    output::line(&format!("{} equal, {differences}{rest}", human::count(*equal, "file")))
}
