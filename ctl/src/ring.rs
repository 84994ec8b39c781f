//! `milletctl ring`: who a call goes to, and what would move if nodes came or went.

use clap::Subcommand;
use millet_proto::admin::{
    GetOwnerRequest, GetOwnerResponse, GrainName, PlanRingRequest, PlanRingResponse, RingPlan,
};

use crate::{
    exit::Trouble,
    input,
    output::{Answer, Column, col, fields},
    session::Session,
};

/// Placement.
#[derive(Subcommand)]
pub enum Command {
    /// Who a call to this grain goes to.
    Owner {
        #[arg(value_name = "TYPE/KEY", value_parser = input::name)]
        grain: GrainName,
    },
    /// What would move if nodes came or went. Changes nothing.
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
    Plan {
        /// How many would come.
        #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true, group = "change",
            value_parser = clap::value_parser!(u32).range(..=1000))]
        add: u32,
        /// Who would go, by name or id; several with commas.
        #[arg(long, value_name = "NODE,…", value_delimiter = ',', group = "change")]
        remove: Vec<String>,
    },
}

const COLUMNS: &[Column<RingPlan>] = &[
    col("TYPE", |p| p.r#type.clone()),
    col("SHARDS", |p| crate::text::some(p.shards.into())),
    col("MOVES", |p| if p.shards == 0 { String::new() } else { p.moves.to_string() }),
    col("LEAST", |p| if p.shards == 0 { String::new() } else { p.least.to_string() }),
    col("SKEW", |p| if p.shards == 0 { String::new() } else { format!("{:.2}", p.skew_before) }),
    col("SKEW-AFTER", |p| if p.shards == 0 { String::new() } else { format!("{:.2}", p.skew_after) }),
    col("LEASES", |p| p.leases.to_string()),
];

pub(crate) async fn run(command: &Command, session: &Session) -> Result<Answer, Trouble> {
    let mut placement = session.placement().await?;
    match command {
        Command::Owner { grain } => {
            let found =
                session.read(placement.get_owner(GetOwnerRequest { name: Some(grain.clone()) })).await?;
            let names = found.owner.iter().map(|o| o.node_name.clone()).collect();
            Ok(Answer::one(&found, owner(&input::shown(Some(grain)), &found), names))
        }
        Command::Plan { add, remove } => {
            let ask = PlanRingRequest { remove: remove.clone(), add: *add };
            let plan: PlanRingResponse = session.read(placement.plan_ring(ask)).await?;
            let mut answer = Answer::list(&plan, &plan.plans, COLUMNS, |p| p.r#type.clone());
            for note in &plan.notes {
                answer = answer.note(note);
            }
            Ok(match remove.as_slice() {
                [node] if *add == 0 => answer.note(format!("to do it: milletctl node drain {node}")),
                _ => answer,
            })
        }
    }
}

fn owner(grain: &str, found: &GetOwnerResponse) -> String {
    let mut lines = vec![("grain", grain.to_owned()), ("ownership", found.ownership.clone())];
    match &found.owner {
        Some(o) => {
            lines.push(("node", o.node_name.clone()));
            lines.push(("session", o.session.to_string()));
            lines.push(("grant", o.grant.to_string()));
            lines.push(("generation", o.generation.to_string()));
            lines.push(("shard", o.shard.map(|s| s.to_string()).unwrap_or_default()));
        }
        None => lines.push(("node", "nobody; the first call decides".into())),
    }
    lines.push(("revision", found.revision.to_string()));
    fields(&lines)
}
