//! `retries FOLDER LABEL [--init]` runs one node, as the variables MILLET_… say. Its stored work pays through `#[once]`
//! calls and then fails, until the file `FOLDER/mended` exists. `FOLDER/effects` stands for an outside system: each try
//! adds lines of the form `JOB STEP LABEL EFFECT_KEY`.
//!
//! `retries.Desk/JOB/order` starts a job. Its `kind` is `send`, `timed`, `receipt`, `parked`, `topic` or `reminder`.

use std::{collections::BTreeMap, fs::File, io::Write as _, path::PathBuf, time::Duration};

use millet::{
    prelude::*,
    reminders::Schedule,
    topics::{Batch, Start, Topic, TopicCtx},
};

const LONG: Duration = Duration::from_secs(50 * 365 * 86_400);
const SOON: Duration = Duration::from_millis(100);
const JOBS: Topic<String> = Topic::new("jobs").keep_for(LONG);

fn argument(number: usize) -> String {
    std::env::args().nth(number).unwrap_or_default()
}

fn is_mended() -> bool {
    PathBuf::from(argument(1)).join("mended").exists()
}

fn effect<G: Grain>(ctx: &Ctx<G>, step: &str) {
    let line = format!("{} {step} {} {}\n", ctx.text_key(), argument(2), ctx.effect_key(0));
    let file = File::options().append(true).create(true).open(PathBuf::from(argument(1)).join("effects"));
    file.and_then(|mut file| file.write_all(line.as_bytes())).expect("the folder takes a line");
}

fn options() -> GrainOptions {
    GrainOptions::default().requests_kept(LONG)
}

fn text(error: impl std::fmt::Debug) -> String {
    format!("{error:?}")
}

async fn credit<G: Grain>(ctx: &Ctx<G>, reason: &str) -> Result<(), PlatformError> {
    let answer = ctx.get::<WalletService>(ctx.key().clone()).credit(reason.to_owned()).await;
    answer.map_err(|error| ErrorKind::Unavailable { what: text(error) }.into())
}

/// One try of a job. All grains of a job have its name as their key.
async fn work<G: Grain>(ctx: &Ctx<G>) -> Result<(), String> {
    let broker = || ctx.get::<BrokerService>(ctx.key().clone());
    credit(ctx, "twice").await.map_err(text)?;
    broker().plain().await.map_err(text)?;
    credit(ctx, "twice").await.map_err(text)?;
    broker().answered().await.map_err(text)?;
    let by_id = broker().by_id().await;
    let by_receipt = broker().by_receipt(7).await;
    credit(ctx, "last").await.map_err(text)?;
    effect(ctx, "work");
    by_id.and(by_receipt).map_err(text)?;
    ctx.send::<WalletService>(ctx.key().clone()).credit("done".to_owned()).map_err(text)
}

/// Pays, and fails with an error that is not stored as an answer.
async fn pay(ctx: &Ctx<Broker>, step: &str, fails: bool) -> Result<(), PlatformError> {
    effect(ctx, step);
    credit(ctx, step).await?;
    if fails { Err(ErrorKind::Unavailable { what: "not mended".into() }.into()) } else { Ok(()) }
}

pub struct Wallet {
    credits: Persistent<BTreeMap<String, u64>>,
}

impl Grain for Wallet {
    type Service = WalletService;
    fn options() -> GrainOptions {
        options()
    }
    fn create(c: &mut Create<'_, Self>) -> Self {
        Self { credits: c.state("credits") }
    }
    millet::states!(credits);
}

#[millet::grain(name = "retries.Wallet", key = text)]
impl Wallet {
    #[once]
    async fn credit(&mut self, _: &Ctx<Self>, reason: String) {
        *self.credits.entry(reason).or_default() += 1;
    }

    async fn credits(&self, _: &Ctx<Self>) -> BTreeMap<String, u64> {
        self.credits.clone()
    }
}

macro_rules! stateless {
    ($grain:ident, $service:ident, $tries:expr) => {
        pub struct $grain;

        impl Grain for $grain {
            type Service = $service;
            fn options() -> GrainOptions {
                options().message_tries($tries)
            }
            fn create(_: &mut Create<'_, Self>) -> Self {
                Self
            }
        }
    };
}

stateless!(Broker, BrokerService, 8);
stateless!(Desk, DeskService, 8);
stateless!(Patient, PatientService, 200);
stateless!(Hasty, HastyService, 2);

#[millet::grain(name = "retries.Broker", key = text)]
impl Broker {
    async fn plain(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        pay(ctx, "plain", false).await
    }

    #[once]
    async fn answered(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        pay(ctx, "answered", false).await
    }

    #[once]
    async fn by_id(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        pay(ctx, "by_id", !is_mended()).await
    }

    #[once(receipt)]
    async fn by_receipt(&mut self, ctx: &Ctx<Self>, receipt: u64) -> Result<(), PlatformError> {
        pay(ctx, &format!("receipt_{receipt}"), !is_mended()).await
    }
}

#[millet::grain(name = "retries.Patient", key = text)]
impl Patient {
    async fn run(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        work(ctx).await
    }

    #[once(receipt)]
    async fn buy(&mut self, ctx: &Ctx<Self>, receipt: u64) -> Result<u64, String> {
        work(ctx).await.map(|()| receipt)
    }

    async fn arm(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        let schedule = Schedule::after(SOON).repeat_on_error();
        ctx.reminder("job").set_in_commit::<patient::Ring>(ctx, patient::RingArgs { number: 1 }, schedule)
    }

    async fn ring(&mut self, ctx: &Ctx<Self>, number: u64) -> Result<u64, String> {
        work(ctx).await.map(|()| number)
    }

    async fn follow(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        ctx.topic(&JOBS).subscribe::<patient::OnJobs>(Start::First).await
    }

    async fn on_jobs(&mut self, ctx: &Ctx<Self>, batch: Batch<String>) -> Result<(), String> {
        if batch.messages.iter().any(|job| job.value == ctx.text_key()) { work(ctx).await } else { Ok(()) }
    }
}

#[millet::grain(name = "retries.Hasty", key = text)]
impl Hasty {
    async fn run(&mut self, ctx: &Ctx<Self>) -> Result<(), String> {
        work(ctx).await
    }
}

#[millet::grain(name = "retries.Desk", key = text)]
impl Desk {
    #[once(kind)]
    async fn order(&mut self, ctx: &Ctx<Self>, kind: String) -> Result<(), PlatformError> {
        effect(ctx, "order");
        let (key, job) = (ctx.key().clone(), ctx.text_key().to_owned());
        match kind.as_str() {
            "send" => ctx.send::<PatientService>(key).run(),
            "timed" => ctx.send_after::<PatientService>(key, SOON).run(),
            "receipt" => ctx.send::<PatientService>(key).buy(9),
            "parked" => ctx.send::<HastyService>(key).run(),
            "reminder" => ctx.send::<PatientService>(key).arm(),
            "topic" => {
                ctx.send::<PatientService>(key).follow()?;
                ctx.topic(&JOBS).publish(job.clone(), &job)
            }
            _ => panic!("no job is of the kind {kind}"),
        }
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let node = Node::builder().config(millet::config::Config::from_env()?).init(argument(3) == "--init");
    let node = node.reminders().topics(&[&JOBS]).grain::<Wallet>().grain::<Broker>().grain::<Desk>();
    node.grain::<Patient>().grain::<Hasty>().run().await?;
    Ok(())
}
