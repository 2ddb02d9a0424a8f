//! Tracks which system programs are installed and work.
//!
//! A program's exit status does not tell a bad file from a bad installation. So a failure counts
//! against the file only if the program can still read a sample.

mod lookup;
mod trial;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::{Mutex, MutexGuard};
use protocol_federation::text::Tools;
use tracing::{info, warn};

use super::Failure;
use super::memory::Memory;
use super::process::Printed;
use crate::child::files;

/// The delay before the first trials, which keeps them from competing with the daemon's start.
const FIRST_TRIAL_DELAY: Duration = Duration::from_secs(5);

/// How often `PATH` is searched again, and a broken program is tried again.
const CHECK_INTERVAL: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Program {
    Pdftotext,
    Pdftoppm,
    Pdfimages,
    Tesseract,
    Heif,
    Ffmpeg,
}

impl Program {
    const FOR_OCR: [Self; 4] = [Self::Tesseract, Self::Pdftoppm, Self::Pdfimages, Self::Pdftotext];
    const FOR_THUMBNAILS: [Self; 3] = [Self::Heif, Self::Ffmpeg, Self::Pdftoppm];

    /// Returns the program's name, its Debian package and the files that need it.
    const fn description(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Pdftotext => ("pdftotext", "poppler-utils", "PDFs"),
            Self::Pdftoppm => ("pdftoppm", "poppler-utils", "PDFs"),
            Self::Pdfimages => ("pdfimages", "poppler-utils", "scans"),
            Self::Tesseract => ("tesseract", "tesseract-ocr", "scans"),
            Self::Heif => ("heif-thumbnailer", "heif-thumbnailer", "HEIC photos"),
            Self::Ffmpeg => ("ffmpeg", "ffmpeg", "videos"),
        }
    }

    fn remedy(self) -> String {
        let (_, package, _) = self.description();
        let addition = match self {
            Self::Pdftotext | Self::Pdftoppm | Self::Pdfimages => "",
            Self::Tesseract => " and its languages",
            Self::Heif => " and its HEVC decoder, libheif-plugin-libde265",
            Self::Ffmpeg => " with an H.264 decoder",
        };
        format!("reinstall the package {package}{addition}")
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Missing,
    /// Installed, but unsafe to run.
    Unconfined,
    /// Counts as working, because [`Programs::verify`] catches it if it does not.
    Untried(PathBuf),
    Working(PathBuf),
    Broken(PathBuf),
}

/// The system programs of this machine. Clones share their state.
#[derive(Clone, Debug)]
pub(super) struct Programs {
    pub(super) memory: Memory,
    /// Tesseract's languages, if text recognition is on.
    languages: Option<String>,
    private_paths: Vec<PathBuf>,
    /// Has an entry for each program that the settings call for.
    states: Arc<Mutex<BTreeMap<Program, State>>>,
    /// What to do, and why, if child processes cannot be confined.
    sandbox_problem: Arc<Mutex<Option<String>>>,
}

impl Programs {
    /// Searches `PATH`. Fails if text recognition lacks a program or one of `languages`. A kernel that
    /// cannot confine them is only reported, so that a change of kernel does not stop the peer.
    pub(super) async fn new(
        languages: Option<String>,
        private_paths: Vec<PathBuf>,
        memory: Memory,
    ) -> anyhow::Result<Self> {
        let programs = Self {
            memory,
            languages,
            private_paths,
            states: Arc::default(),
            sandbox_problem: Arc::default(),
        };
        // A kernel that has Landlock rarely lacks seccomp, so there the check need not delay the start.
        if !files::has_landlock() || programs.languages.is_some() {
            programs.check_sandbox().await;
        }
        let can_confine = programs.sandbox_problem().is_none();
        if let Some(languages) = &programs.languages {
            for program in Program::FOR_OCR {
                if !can_confine {
                    programs.locate(program);
                    continue;
                }
                let (name, package, _) = program.description();
                let path = programs.find(name)?.with_context(|| {
                    format!("{name} is not on PATH; install the package {package}")
                })?;
                if program == Program::Tesseract {
                    trial::require_languages(&path, languages, &programs.memory).await?;
                }
                programs.states().insert(program, State::Untried(path));
            }
        }
        for program in Program::FOR_THUMBNAILS.into_iter().chain([Program::Pdftotext]) {
            programs.locate(program);
        }
        Ok(programs)
    }

    /// Returns a program's path, or what to do about its absence. A broken program has a path too,
    /// because it may lack only one of its codecs.
    pub(super) fn path(&self, program: Program) -> Result<PathBuf, String> {
        let (name, package, files) = program.description();
        match self.state(program) {
            State::Untried(path) | State::Working(path) | State::Broken(path) => Ok(path),
            State::Missing => Err(format!("{files} need the package {package}; install it")),
            // The cause can name private paths, and link visitors see this text.
            State::Unconfined => {
                Err(format!("{files} need {name}, which cannot be confined; see shoald's log"))
            }
        }
    }

    /// Returns the outcome of running a program on a file, unless the program is to blame for it.
    pub(super) async fn verify(
        &self,
        program: Program,
        outcome: Result<Printed, Failure>,
    ) -> Result<Printed, Failure> {
        let has_output = outcome.as_ref().is_ok_and(|it| !it.bytes.trim_ascii().is_empty());
        if has_output && matches!(self.state(program), State::Working(_)) {
            return outcome;
        }
        let is_working = Box::pin(self.try_sample(program)).await;
        // The output of these programs is an image, which the built-in decoders check.
        let is_checked_later = has_output && matches!(program, Program::Heif | Program::Ffmpeg);
        if is_working || is_checked_later || matches!(outcome, Err(Failure::Retry(_))) {
            return outcome;
        }
        let (name, ..) = program.description();
        Err(Failure::retry(format!("{name} does not work on this machine; {}", program.remedy())))
    }

    pub(super) fn tools(&self) -> Tools {
        let works = |program| matches!(self.state(program), State::Untried(_) | State::Working(_));
        let has_ocr = Program::FOR_OCR.into_iter().all(works);
        let tools = [
            works(Program::Pdftotext).then_some(Tools::PDFTOTEXT),
            has_ocr.then_some(Tools::OCR),
            (has_ocr && works(Program::Heif)).then_some(Tools::HEIF),
            self.memory.is_ample().then_some(Tools::AMPLE_MEMORY),
        ];
        tools.into_iter().flatten().fold(Tools::CURRENT_PARSERS, Tools::union)
    }

    /// Returns which files get no thumbnails for lack of a program, and what to do.
    pub(super) fn thumbnail_problems(&self) -> Vec<String> {
        Program::FOR_THUMBNAILS.into_iter().filter_map(|it| self.path(it).err()).collect()
    }

    /// Returns the name and remedy of each program that is broken, or that text recognition has lost.
    /// If none can be confined, it names only the sandbox.
    pub(super) fn broken(&self) -> BTreeMap<String, String> {
        if let Some(remedy) = self.sandbox_problem().clone() {
            return BTreeMap::from([("the sandbox".to_owned(), remedy)]);
        }
        let states = self.states();
        let broken = states.iter().filter(|(program, state)| match state {
            State::Untried(_) | State::Working(_) => false,
            State::Broken(_) => true,
            State::Missing | State::Unconfined => {
                self.languages.is_some() && Program::FOR_OCR.contains(program)
            }
        });
        broken.map(|(program, _)| (program.description().0.to_owned(), program.remedy())).collect()
    }

    /// Tries each program, and then notices installations, removals and repairs. It never returns.
    pub(super) async fn monitor(self) {
        tokio::time::sleep(FIRST_TRIAL_DELAY).await;
        let programs: Vec<Program> = self.states().keys().copied().collect();
        self.check_sandbox().await;
        loop {
            for &program in &programs {
                // A directory on `PATH` may be on a slow disk.
                let shared = self.clone();
                let located = tokio::task::spawn_blocking(move || shared.locate(program)).await;
                if located.is_ok() && !matches!(self.state(program), State::Working(_)) {
                    let _turn = self.memory.turn().await;
                    self.try_sample(program).await;
                }
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
            if self.sandbox_problem().is_some() {
                self.check_sandbox().await;
            }
        }
    }

    /// Records whether child processes can be confined.
    async fn check_sandbox(&self) {
        let problem = trial::confinement(&self.memory).await.err().map(|cause| {
            format!(
                "allow user namespaces: set the sysctl user.max_user_namespaces above 0 and run `shoald setup` again; or use a kernel with Landlock and seccomp ({cause})"
            )
        });
        let previous = std::mem::replace(&mut *self.sandbox_problem(), problem.clone());
        if let (None, Some(remedy)) = (previous, problem) {
            warn!("the sandbox does not work; {remedy}");
        }
    }

    fn find(&self, name: &str) -> anyhow::Result<Option<PathBuf>> {
        let sandbox_problem = self.sandbox_problem().clone();
        lookup::find(name, &self.private_paths, sandbox_problem)
    }

    fn locate(&self, program: Program) {
        let (name, ..) = program.description();
        let state = match self.find(name) {
            Ok(Some(path)) if self.path(program).as_ref() == Ok(&path) => return,
            Ok(Some(path)) => State::Untried(path),
            Ok(None) => State::Missing,
            Err(_) if self.state(program) == State::Unconfined => return,
            Err(err) => {
                warn!(%err, "{name} is installed, but will not be used");
                State::Unconfined
            }
        };
        self.states().insert(program, state);
    }

    /// Records and returns whether a program reads its sample.
    async fn try_sample(&self, program: Program) -> bool {
        let Ok(path) = self.path(program) else { return false };
        let (name, ..) = program.description();
        let languages = self.languages.as_deref().unwrap_or_default();
        let outcome = trial::run(program, &path, languages, &self.memory).await;
        let state = if outcome.is_ok() { State::Working(path) } else { State::Broken(path) };
        let was_broken = matches!(self.states().insert(program, state), Some(State::Broken(_)));
        match &outcome {
            Ok(()) if was_broken => info!("{name} works again"),
            Err(err) if !was_broken => {
                warn!(%err, "{name} fails on a sample; {}", program.remedy())
            }
            Ok(()) | Err(_) => {}
        }
        outcome.is_ok()
    }

    fn state(&self, program: Program) -> State {
        self.states().get(&program).cloned().unwrap_or_default()
    }

    fn sandbox_problem(&self) -> MutexGuard<'_, Option<String>> {
        self.sandbox_problem.lock()
    }

    fn states(&self) -> MutexGuard<'_, BTreeMap<Program, State>> {
        self.states.lock()
    }
}
