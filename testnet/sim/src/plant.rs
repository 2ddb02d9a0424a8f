//! The names for `testnet sim --plant` that [`BugName`] lacks. That enum is exhaustive and cannot
//! grow, so a new bug gets a row in [`NAMED_BUGS`].

use std::io::{self, Write};

use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum as _};
use protocol_base::fault_injection::{Bug, inject};

use super::command::{self, BugName, ScenarioName, SimArgs};
use super::consensus;
use super::properties::{Property, Violation};
use super::scenario::storage::Workload;
use super::scenario::{self, catalogs, storage};

/// A bug, the scenario that must find it, and the property that it violates there.
#[derive(Debug)]
struct NamedBug {
    name: &'static str,
    help: &'static str,
    bug: Bug,
    scenario: ScenarioName,
    property: Property,
}

const NAMED_BUGS: &[NamedBug] = &[
    NamedBug {
        name: "forget-unreadable",
        help: "A record that cannot be read becomes garbage (faults)",
        bug: Bug::ForgetUnreadable,
        scenario: ScenarioName::Faults,
        property: Property::Kept,
    },
    NamedBug {
        name: "ignore-deny",
        help: "The Deny statements of bucket policies have no effect (storage)",
        bug: Bug::IgnoreDeny,
        scenario: ScenarioName::Storage,
        property: Property::Permitted,
    },
    NamedBug {
        name: "ignore-disabled",
        help: "A disabled user can still act (storage)",
        bug: Bug::IgnoreDisabled,
        scenario: ScenarioName::Storage,
        property: Property::Permitted,
    },
    NamedBug {
        name: "share-all-history",
        help: "The editors of a share see versions from before it (storage)",
        bug: Bug::ShareAllHistory,
        scenario: ScenarioName::Storage,
        property: Property::Permitted,
    },
    NamedBug {
        name: "share-outlives-file",
        help: "A share passes to a new file with the name of its deleted one (storage)",
        bug: Bug::ShareOutlivesFile,
        scenario: ScenarioName::Storage,
        property: Property::Permitted,
    },
    NamedBug {
        name: "restore-into-share",
        help: "A restore brings an earlier folder's files into a shared one (storage)",
        bug: Bug::RestoreIntoShare,
        scenario: ScenarioName::Storage,
        property: Property::Permitted,
    },
    NamedBug {
        name: "ack-before-fragments",
        help: "An upload is acknowledged before all its fragments are synced (erasure)",
        bug: Bug::AckBeforeFragments,
        scenario: ScenarioName::Erasure,
        property: Property::Synced,
    },
    NamedBug {
        name: "assume-copies",
        help: "The status assumes that every block has its assigned copies (storage)",
        bug: Bug::AssumeCopies,
        scenario: ScenarioName::Storage,
        property: Property::Synced,
    },
    NamedBug {
        name: "forget-single-copies",
        help: "Degraded writes count as repaired before they have a second copy (storage)",
        bug: Bug::ForgetSingleCopies,
        scenario: ScenarioName::Storage,
        property: Property::Synced,
    },
    NamedBug {
        name: "keep-removed-friend",
        help: "A removed friend keeps its access (catalogs)",
        bug: Bug::KeepRemovedFriend,
        scenario: ScenarioName::Catalogs,
        property: Property::Permitted,
    },
    NamedBug {
        name: "trim-on-follow",
        help: "A follow trims the versions that it replaces (catalogs)",
        bug: Bug::TrimOnFollow,
        scenario: ScenarioName::Catalogs,
        property: Property::Kept,
    },
];

/// The arguments of `testnet sim`: [`SimArgs`], with every name for `--plant`.
#[derive(Clone, Debug)]
pub struct SimCommand {
    args: SimArgs,
    named: Option<&'static NamedBug>,
}

impl SimCommand {
    /// Runs the scenario like [`command::main`].
    pub fn run(&self, out: &mut impl Write) -> io::Result<bool> {
        let args = &self.args;
        let Some(named) = self.named else { return command::main(args, out) };
        if named.scenario != args.scenario {
            let detail = format!("this scenario does not support the injected bug {}", named.name);
            return Err(io::Error::other(detail));
        }
        if args.log {
            command::show_logs();
        }
        let _bugs = inject([named.bug]);
        for (seed, attempt) in (args.seed..=u64::MAX).zip(1..=args.count) {
            let (lines, violations) = run_seed(args, seed)?;
            for line in lines {
                writeln!(out, "{line}")?;
            }
            for violation in &violations {
                writeln!(out, "seed {seed} violation {violation}")?;
            }
            if violations.iter().any(|violation| violation.property == named.property) {
                let name = named.property.name();
                writeln!(out, "found at seed {seed}, attempt {attempt}, by {name}")?;
                return Ok(true);
            }
        }
        writeln!(out, "not found in {} seeds", args.count)?;
        Ok(false)
    }
}

/// Returns the trace and the violations of one run.
fn run_seed(args: &SimArgs, seed: u64) -> io::Result<(Vec<String>, Vec<Violation>)> {
    let SimArgs { peers, trace: verbose, .. } = *args;
    let run_storage = |workload| {
        let options = storage::Options { workload, peers, verbose, ..Default::default() };
        storage::run(seed, &options).map(|it| (it.lines, it.violations))
    };
    match args.scenario {
        ScenarioName::Storage => run_storage(Workload::Storage),
        ScenarioName::Erasure => run_storage(Workload::Erasure),
        ScenarioName::Faults => {
            let options = scenario::Options { peers, verbose, ..Default::default() };
            scenario::run(seed, &options).map(|it| (it.lines, it.violations))
        }
        ScenarioName::Meta => {
            let options = consensus::Options { peers, verbose, plant: None };
            consensus::run(seed, &options).map(|it| (it.lines, it.violations))
        }
        ScenarioName::Catalogs => {
            let options = catalogs::Options { verbose, believe_lagging: false };
            catalogs::run(seed, &options).map(|it| (it.lines, it.violations))
        }
        ScenarioName::Texts => {
            let options = storage::Options { peers, verbose, ..Default::default() };
            scenario::texts::run(seed, &options).map(|it| (it.lines, it.violations))
        }
        ScenarioName::Placement
        | ScenarioName::Steal
        | ScenarioName::Overlay
        | ScenarioName::Federation => Err(io::Error::other("this scenario takes no seed")),
    }
}

impl Args for SimCommand {
    fn augment_args(command: Command) -> Command {
        let in_enum = BugName::value_variants().iter().filter_map(BugName::to_possible_value);
        let in_table = NAMED_BUGS.iter().map(|it| PossibleValue::new(it.name).help(it.help));
        let names = PossibleValuesParser::new(in_enum.chain(in_table));
        SimArgs::augment_args(command).mut_arg("plant", |arg| arg.value_parser(names))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for SimCommand {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut matches = matches.clone();
        let name: String = matches.remove_one("plant").unwrap_or_default();
        let plant = BugName::from_str(&name, false).ok();
        Ok(Self {
            args: SimArgs { plant, ..SimArgs::from_arg_matches_mut(&mut matches)? },
            named: NAMED_BUGS.iter().find(|it| it.name == name),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
