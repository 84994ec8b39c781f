//! A whole game beside Nakama: the CPU time of its calls, and all logins after a restart.

use anyhow::Result;

use crate::{
    floors::sql,
    game::{
        Backend,
        millet::Millet,
        nakama::{self, Nakama},
        node::Store,
        script::{self, Storm},
    },
    row::{Figures, Goal, Row, Side, Size},
    sweeps::{Usage, cpu_us},
};

const ON_POSTGRES: &str = "on PostgreSQL";

/// The goals for the mean, and for each of these calls.
macro_rules! goals {
    ($($figure:literal)*) => {
        &[
            Goal::at_most("mean_us", 1.0 / 5.0).times("Nakama"),
            Goal::at_most("mean_us", 1.0 / 3.0).by(ON_POSTGRES).times("Nakama"),
            $(Goal::at_most($figure, 1.0).times("Nakama"),)*
            $(Goal::at_most($figure, 1.0 / 0.7).by(ON_POSTGRES).times("Nakama"),)*
        ]
    };
}

/// Measures thirteen kinds of calls.
pub const CALLS: Row = Row {
    name: "game",
    work: "1,500 connected players make the calls of a game, 64 at a time, on one node that syncs one copy. Each figure is \
           the CPU time of one call in the server and its database, until half a second after the last answer. \
           `mean_us` is their geometric mean. What the players read is checked, and a failed call fails the run",
    sides: &[
        Side::new("millet", |size| calls(&Millet::start(Store::BuiltIn)?, size)),
        Side::new(ON_POSTGRES, |size| calls(&Millet::on_postgres()?, size)).needs(sql::PROGRAM),
        Side::new("Nakama", |size| calls(&Nakama::start()?, size)).peer(nakama::PROGRAM),
    ],
    goals: goals!("sign_up_us" "rename_us" "first_score_us" "score_us" "top_us" "earn_us" "balance_us" "save_us"
        "load_us" "befriend_us" "friends_us" "message_us" "log_in_again_us"),
    peers: &[],
    missing: &[],
};

/// Measures the logins after an outage.
pub const STORM: Row = Row {
    name: "game-storm",
    work: "the server of 10,000 connected players without friends is killed. When it is ready again, all log in at once, and \
           retry with backoff. `all_in_s` runs from then to the last login. `ended_sessions` is 1 if the node has lost its \
           session meanwhile",
    sides: &[
        Side::new("millet", |size| storm_on(Millet::start(Store::BuiltIn)?, size)),
        Side::new(ON_POSTGRES, |size| storm_on(Millet::on_postgres()?, size)).needs(sql::PROGRAM),
        Side::new("Nakama", |size| script::storm(&mut Nakama::start()?, size, |_| Ok(())).map(figures))
            .peer(nakama::PROGRAM),
    ],
    goals: &[Goal::at_most("all_in_s", 1.0).times("Nakama"), Goal::at_most("ended_sessions", 0.0)],
    ..CALLS
};

fn calls<B: Backend>(backend: &B, size: Size) -> Result<Figures> {
    // All processes but this one, which has the players.
    let spent_us = || anyhow::Ok(Usage::now()?.cpu_us - cpu_us(&[std::process::id()])?);
    let (mut figures, mut before) = (Figures::new(), spent_us()?);
    script::play::<B::Session>(backend.address(), size, |figure, calls| {
        let after = spent_us()?;
        figures.push((figure, (after - std::mem::replace(&mut before, after)).max(0.0) / calls as f64));
        Ok(())
    })?;
    let mean = figures.iter().map(|(_, us)| us.ln()).sum::<f64>() / figures.len() as f64;
    figures.push(("mean_us", mean.exp()));
    Ok(figures)
}

fn storm_on(mut millet: Millet, size: Size) -> Result<Figures> {
    let mut first = String::new();
    let storm = script::storm(&mut millet, size, |millet| millet.node.ask("session").map(|id| first = id))?;
    let has_ended = millet.node.ask("session")? != first;
    Ok([figures(storm), vec![("ended_sessions", has_ended.into())]].concat())
}

fn figures(Storm { times: [first, last], retries }: Storm) -> Figures {
    vec![
        ("first_in_s", first.as_secs_f64()),
        ("all_in_s", last.as_secs_f64()),
        ("login_retries", retries as f64),
    ]
}
