//! `milletctl completion` and `milletctl man`: the tree of commands, for shells and for `man`.

use clap::{Args, Command, ValueEnum};

use crate::{
    exit::{Exit, Trouble},
    output::{Done, print},
};

/// For which shell.
#[derive(Args)]
pub struct Completion {
    /// As in: milletctl completion bash > ~/.local/share/bash-completion/completions/milletctl
    #[arg(value_enum)]
    shell: Shell,
}

/// A shell.
#[derive(Clone, Copy, ValueEnum)]
pub enum Shell {
    Bash,
    Zsh,
    Fish,
}

/// Of which command.
#[derive(Args)]
pub struct Man {
    /// A command, as in: milletctl man node drain | man -l -
    #[arg(value_name = "COMMAND")]
    path: Vec<String>,
}

pub fn completion(completion: &Completion, mut root: Command) -> Result<Done, Trouble> {
    let shell = match completion.shell {
        Shell::Bash => clap_complete::Shell::Bash,
        Shell::Zsh => clap_complete::Shell::Zsh,
        Shell::Fish => clap_complete::Shell::Fish,
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut root, "milletctl", &mut script);
    print(&String::from_utf8_lossy(&script))?;
    Ok(Done::Printed)
}

pub fn man(man: &Man, mut root: Command) -> Result<Done, Trouble> {
    root.build();
    let mut command = &root;
    for word in &man.path {
        command = command.find_subcommand(word).ok_or_else(|| {
            Trouble::new(Exit::NotFound, format!("no command {word:?}"), "see milletctl --help")
        })?;
    }
    let mut page = Vec::new();
    clap_mangen::Man::new(command.clone()).render(&mut page).map_err(|e| {
        Trouble::new(Exit::Failed, format!("the page was not made: {e}"), "see milletctl --help")
    })?;
    print(&String::from_utf8_lossy(&page))?;
    Ok(Done::Printed)
}
