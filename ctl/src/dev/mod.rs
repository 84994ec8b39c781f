//! `milletctl dev`: runs a project on this machine, and replaces its nodes at each save. docs/dev.md is the manual.
//!
//! Here: the flags and the loop. `watch` notices saves, `build` runs cargo, `verdict` judges the manifest, `project`
//! reads the settings and writes typed clients. `layout` gives each node its ports, `nodes` runs the processes, `proxy`
//! holds connections while they are replaced, `page` serves files, and `folder` keeps the data between runs.
//! `player` has the files of the test player. `logs` decides which of the nodes' lines are printed.
//! `unhosted` warns of grains that the program has forgotten.

mod build;
mod folder;
mod layout;
mod logs;
mod nodes;
mod page;
mod player;
mod project;
mod proxy;
mod unhosted;
mod verdict;
mod watch;

use std::{
    collections::BTreeMap,
    fmt::Display,
    io,
    net::SocketAddr,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use clap::Args;
use millet_world::signals::Endings;
use tokio::{sync::mpsc, task::spawn_blocking};

use self::{
    build::Build,
    folder::Folder,
    layout::{Layout, Port},
    logs::Log,
    nodes::Nodes,
    project::Project,
    proxy::Proxy,
    verdict::Request,
    watch::Watch,
};
use crate::{
    exit::{Exit, Trouble},
    output::{self, Done},
};

/// Between two scans of the sources.
const SCAN_EVERY: Duration = Duration::from_millis(100);
/// A changed file is built once it has stayed the same for this long.
const DEBOUNCE: Duration = Duration::from_millis(20);

/// What to run, and where.
#[derive(Args)]
pub struct Dev {
    /// The folder with the project's Cargo.toml.
    #[arg(value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// How many nodes to run, up to 9. The state stays when the number changes.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: u16,
    /// The page's address. The API is at +1, the console at +2, players at +3, and node N from +10 N on.
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7400")]
    listen: SocketAddr,
    /// Deletes the state of earlier runs.
    #[arg(long)]
    reset: bool,
    /// Starts the first build even if it would misread or orphan stored state.
    #[arg(long, conflicts_with = "reset")]
    accept: bool,
    /// Also prints Millet's routine log lines, which otherwise go only to .millet/nodes.log.
    #[arg(long)]
    verbose: bool,
    /// Arguments for `cargo build`, such as `--features tls` or `--bin NAME`.
    #[arg(last = true, value_name = "CARGO_ARGS")]
    cargo: Vec<String>,
}

/// Runs until SIGTERM or Ctrl-C, then waits for the nodes to leave.
pub async fn run(dev: &Dev) -> Result<Done, Trouble> {
    let layout = Layout::new(dev.listen, dev.nodes)
        .map_err(|why| Trouble::usage(why, "name another base, such as --listen 127.0.0.1:7500"))?;
    let root = std::path::absolute(&dev.dir).ok().filter(|root| root.join("Cargo.toml").is_file());
    let root = root.ok_or_else(|| {
        let what = format!("{} has no Cargo.toml", dev.dir.display());
        Trouble::new(Exit::NotFound, what, "name the project's folder, or make one: milletctl new --help")
    })?;
    let folder = Folder::lock(&root)?;
    let taken = |why: String| {
        Trouble::new(Exit::Failed, why, "stop the program that has the port, or move all ports with --listen")
    };
    let proxy = Proxy::bind(layout, folder.manifest_file()).await.map_err(taken)?;
    nodes::wait_for_ports(layout).await.map_err(taken)?;
    let mut endings = Endings::new()
        .map_err(|e| Trouble::new(Exit::Failed, format!("cannot listen for Ctrl-C: {e}"), "see ulimit -n"))?;
    let request = match (dev.reset, dev.accept) {
        (true, _) => Request::Reset,
        (false, true) => Request::Accept,
        (false, false) => Request::Build,
    };
    let (watch, nodes) = (Watch::new(&root), Nodes::default());
    let log = Log::new(folder.log(), dev.verbose);
    let mut runner =
        Runner { dev, root, layout, folder, proxy, watch, nodes, log, request, last_good: None, page: None };
    tokio::select! {
        biased;
        _ = endings.next() => {}
        () = runner.serve() => {}
    }
    say("stopping; a second Ctrl-C kills the nodes");
    tokio::select! {
        () = runner.stop() => {}
        _ = endings.next() => {}
    }
    runner.nodes.kill().await;
    Ok(Done::Printed)
}

struct Runner<'a> {
    dev: &'a Dev,
    root: PathBuf,
    layout: Layout,
    folder: Folder,
    proxy: Proxy,
    watch: Watch,
    nodes: Nodes,
    log: Log,
    /// Applies to the next build that compiles.
    request: Request,
    /// The newest build that has become ready on the present state.
    last_good: Option<Build>,
    /// The page's folder when its address was last printed.
    page: Option<PathBuf>,
}

impl Runner<'_> {
    /// Never returns. Cancel safety: the processes stay in `nodes`.
    async fn serve(&mut self) {
        let mut typed = typed_requests();
        // Later builds are announced by cargo's own two lines.
        say("building");
        loop {
            if let Err(why) = self.rebuild().await {
                say(why);
                say(match self.nodes.is_empty() {
                    true => "no node runs; waiting for a save",
                    false => "the previous build runs; waiting for a save",
                });
            }
            while !self.watch.is_due() {
                if let Ok(request) = typed.try_recv() {
                    self.request = request;
                    break;
                }
                tokio::time::sleep(if self.watch.has_changes() { DEBOUNCE } else { SCAN_EVERY }).await;
                self.nodes.reap().await;
            }
        }
    }

    async fn rebuild(&mut self) -> Result<(), String> {
        let began = Instant::now();
        let project = Project::read(&self.root);
        self.watch
            .begin_build(project.as_ref().map(|project| project.sources(&self.root)).unwrap_or_default());
        let project = project?;
        self.proxy.serve_page(project.page.as_ref().map(|page| self.root.join(page)));
        // Cargo is started first, and runs while the old program is deleted.
        let clear = async { self.folder.clear_place(self.last_good.as_ref().map(|good| &*good.program)) };
        let (built, place) = futures::join!(build::compile(&self.root, &self.dev.cargo), clear);
        let (built, compiled) = (built?, Instant::now());
        self.watch.add_inputs_of(&built);
        let program = folder::copy_program(&built, &place?)?;
        let mut variables =
            BTreeMap::from(self.layout.defaults().map(|(name, value)| (name.to_owned(), value)));
        variables.extend(project.env.clone());
        let build = Build::describe(&self.root, program, variables).await?;

        let request = std::mem::take(&mut self.request);
        if request == Request::Reset {
            self.stop().await;
            self.last_good = None;
            self.folder.reset()?;
            say("the state is deleted");
        }
        if let Some(stored) = self.folder.manifest()? {
            verdict::judge(&stored, &build.manifest, request)?.iter().for_each(say);
        }
        let (is_first, manifest) = (self.last_good.is_none(), build.manifest.clone());
        self.replace(build).await?;
        // On another thread: this one forwards the connections of the returning players.
        let (root, page, files) = (self.root.clone(), project.page.clone(), self.watch.compiled_sources());
        let read_sources = move || {
            project.write_clients(&root);
            files.iter().flat_map(|file| unhosted::warnings(file, &manifest)).for_each(say);
        };
        spawn_blocking(read_sources).await.unwrap_or_else(say);
        if is_first {
            say(format!("api      http://{}", self.layout.proxy(Port::Api)));
            say(format!("console  http://{}/console/", self.layout.proxy(Port::Admin)));
            say(format!("players  ws://{}", self.layout.proxy(Port::Client)));
            say(format!("logs     {}", self.folder.log().display()));
        }
        self.announce_page(page);
        let built_in = compiled - began;
        let processes = if is_first { String::new() } else { format!("; {}", self.nodes.processes()) };
        say(format!("ready: built in {built_in:.1?}, started in {:.1?}{processes}", compiled.elapsed()));
        Ok(())
    }

    /// Prints the page's address when its folder is new, and each time that the folder is missing.
    fn announce_page(&mut self, page: Option<PathBuf>) {
        if let Some(missing) = page.as_ref().filter(|page| !self.root.join(page).is_dir()) {
            self.page = None;
            return say(at(missing, "no such folder; correct `page` in Cargo.toml"));
        }
        if page.is_some() && page != self.page {
            say(format!("page     http://{}", self.layout.page()));
        }
        self.page = page;
    }

    /// Falls back to the last good build if this one does not start.
    async fn replace(&mut self, build: Build) -> Result<(), String> {
        if let Err(why) = self.restart(&build).await {
            if let Some(good) = self.last_good.clone() {
                self.restart(&good)
                    .await
                    .map_err(|also| format!("{why}\nthe previous build fails too: {also}"))?;
            }
            return Err(why);
        }
        self.folder.save_manifest(&build.manifest).unwrap_or_else(say);
        self.last_good = Some(build);
        Ok(())
    }

    /// Two builds never run together, so a change need not be fit for a rolling upgrade.
    async fn restart(&mut self, build: &Build) -> Result<(), String> {
        self.stop().await;
        let (data, is_first) = (self.folder.data(), self.last_good.is_none());
        let started = self.nodes.start(build, self.layout, &self.root, &data, &self.log, is_first).await;
        match started {
            Ok(()) => self.proxy.open(),
            Err(_) => self.stop().await,
        }
        started
    }

    async fn stop(&mut self) {
        self.proxy.hold();
        self.nodes.stop().await;
    }
}

/// Reads standard input on a thread that ends with the process. The end of the input means nothing.
fn typed_requests() -> mpsc::Receiver<Request> {
    let (requests, typed) = mpsc::channel(1);
    std::thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            match Request::parse(&line) {
                Some(request) if requests.blocking_send(request).is_err() => return,
                Some(_) => {}
                None => say("press Enter to build and restart, or type `accept` or `reset`"),
            }
        }
    });
    typed
}

/// Adds this command's own lines to the merged log.
fn say(text: impl Display) {
    text.to_string().lines().for_each(|line| output::tell(&format!("dev    | {line}")));
}

/// Names the file in an error.
fn at(path: &Path, error: impl Display) -> String {
    format!("{}: {error}", path.display())
}
