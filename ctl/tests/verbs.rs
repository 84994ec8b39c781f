//! Every verb in its output forms, as transcripts in `tests/golden`: what was typed, what came on standard
//! output, on standard error (`! `), and the exit code. The answers are canned (`support/fake`), so that a
//! transcript changes only if the tool does. `cargo xtask bless`
//! writes them anew: read the difference before you land it. `main.rs` checks that no verb lacks one.

use std::{collections::BTreeSet, fs, path::Path};

use crate::support::{closed, fake, program, purse, typed, typed_projects};

/// The command in every form.
const FORMS: char = '*';
/// Figures of this machine: digits become `#`.
const MASKED: char = '~';
/// The first lines only.
const HEAD: char = '^';
/// Depends on the machine: 0 or 1.
const EITHER: char = '?';
const HEAD_LINES: usize = 12;

struct Stage {
    admin: String,
    api: String,
    closed: String,
    dir: tempfile::TempDir,
}

impl Stage {
    fn root() -> String {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
        root.display().to_string()
    }

    /// What differs from run to run, by name.
    fn names(&self) -> [(String, &'static str); 6] {
        [
            (self.admin.clone(), "{admin}"),
            (self.api.clone(), "{api}"),
            (self.closed.clone(), "{closed}"),
            (self.dir.path().display().to_string(), "{dir}"),
            (Self::root(), "{root}"),
            (env!("CARGO_PKG_VERSION").to_owned(), "{version}"),
        ]
    }

    async fn run(&self, home: &Path, typed: &str) -> String {
        let marked = |mark| typed.starts_with(mark);
        let (masked, head, either) = (marked(MASKED), marked(HEAD), marked(EITHER));
        let typed = typed.trim_start_matches([MASKED, HEAD, EITHER]).trim();
        let fill = |word: &str| {
            self.names().iter().fold(word.to_owned(), |word, (value, name)| word.replace(name, value))
        };
        let mut command = program(home);
        command.env("MILLET_ADMIN", &self.admin).env("MILLET_ENDPOINT", &self.api);
        let output = command.args(typed.split(' ').map(fill)).output().await.expect("it runs");
        let mut out = String::from_utf8(output.stdout).expect("text");
        let mut err: String =
            String::from_utf8(output.stderr).expect("text").lines().map(|l| format!("! {l}\n")).collect();
        if head {
            out = out.lines().take(HEAD_LINES).map(|l| format!("{}\n", l.trim_end())).collect();
        }
        for (value, name) in self.names() {
            (out, err) = (out.replace(&value, name), err.replace(&value, name));
        }
        if masked {
            (out, err) = (mask(&out), mask(&err));
        }
        let code = match output.status.code() {
            Some(0 | 1) if either => "0 or 1".to_owned(),
            Some(code) => code.to_string(),
            None => "killed".to_owned(),
        };
        format!("$ milletctl {typed}\n{}{err}[{code}]\n\n", out.replace('\x1b', "^["))
    }
}

/// Figures as `#`, without the spaces that they took.
fn mask(text: &str) -> String {
    let mut out = String::new();
    for line in text.replace("µs", "ms").lines() {
        let mut words: Vec<String> = Vec::new();
        for word in line.split_whitespace() {
            let mut masked = String::new();
            for c in word.chars() {
                let c = if c.is_ascii_digit() || c == '.' { '#' } else { c };
                if !(c == '#' && masked.ends_with('#')) {
                    masked.push(c);
                }
            }
            words.push(masked);
        }
        out.push_str(&format!("{}\n", words.join(" ")));
    }
    out
}

fn forms(typed: &str) -> Vec<String> {
    match typed.strip_prefix(FORMS) {
        None => vec![typed.to_owned()],
        Some(rest) => {
            let form = |form: &str| format!("{} -o {form}", rest.trim());
            let others = ["wide", "json", "jsonl", "yaml", "name"].map(form);
            [vec![rest.trim().to_owned()], others.to_vec()].concat()
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_verb_prints_its_golden_transcript() {
    let dir = tempfile::tempdir().expect("a folder");
    let data = tempfile::tempdir().expect("a folder");
    let (node, api) = purse::node(data.path()).await;
    let stage = Stage { admin: fake::start().await, api, closed: closed(), dir };
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden");
    let writes = millet_testkit::is_blessing();
    let mut differ = Vec::new();
    let verbs = [typed::VERBS, typed_projects::VERBS].concat();
    for (verb, typed) in &verbs {
        let home = tempfile::tempdir().expect("a folder");
        let mut shown = String::new();
        for command in typed.iter().flat_map(|typed| forms(typed)) {
            shown.push_str(&stage.run(home.path(), &command).await);
        }
        let file = folder.join(format!("{verb}.txt"));
        if writes {
            fs::write(&file, &shown).expect("tests/golden");
        }
        let golden = fs::read_to_string(&file).unwrap_or_default();
        if golden != shown {
            let line = golden.lines().zip(shown.lines()).find(|(a, b)| a != b);
            differ.push(format!("{verb}: {line:?}\n{shown}"));
        }
    }
    assert!(differ.is_empty(), "if that is meant, run `cargo xtask bless`\n{}", differ.join("\n"));
    let files = fs::read_dir(&folder).expect("tests/golden");
    let files: BTreeSet<String> =
        files.map(|f| f.expect("an entry").file_name().to_string_lossy().replace(".txt", "")).collect();
    let verbs: BTreeSet<String> = verbs.iter().map(|(verb, _)| (*verb).to_owned()).collect();
    assert_eq!(files, verbs, "a transcript that nothing compares");
    node.shutdown().await;
}
