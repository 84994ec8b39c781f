//! Addresses and interfaces, and the options of a typed reference.

use std::{collections::BTreeMap, time::Duration};

use guide::news::{Club, ClubService, Listener, Paper, PaperService, Reader, ReaderService};
use millet::{
    Address, Later,
    all::*,
    manifest::{Severity, compare},
    rt::serde_json,
    tasks::{StepError, Task, TaskResult, Tasks},
    testing::{Cluster, pass},
};

const SECOND: Duration = Duration::from_secs(1);

/// Has a method of each kind.
#[millet::interface(Till, SafeService)]
pub trait Payee {
    async fn credit(&mut self, coins: u64) -> CallResult<()>;
    async fn coins(&self) -> u64;
    async fn asker(&mut self) -> Later<Option<String>>;
    #[transaction(join)]
    async fn touch(&mut self) -> Result<(), String>;
}

macro_rules! payee {
    ($ty:ident, $name:literal, $key:ident) => {
        #[derive(Grain)]
        pub struct $ty {
            #[state("coins")]
            coins: Persistent<u64>,
        }

        #[millet::grain(name = $name, key = $key)]
        impl $ty {
            #[transaction]
            async fn credit(&mut self, coins: u64) -> Result<(), CallError<String>> {
                *self.coins += coins;
                if *self.coins > 100 { Err(CallError::App("full".into())) } else { Ok(()) }
            }

            async fn coins(&self) -> u64 {
                *self.coins
            }

            /// The request's entry `asker`, after a second.
            async fn asker(&mut self, ctx: &Ctx<Self>) -> Later<Option<String>> {
                let asker = ctx.context().iter().find(|(name, _)| name == "asker").map(|(_, it)| it.clone());
                ctx.later(pass(SECOND), |_, _, ()| asker)
            }

            #[transaction(join)]
            async fn touch(&mut self) -> Result<(), String> {
                Ok(())
            }
        }
    };
}
payee!(Till, "test.Till", int);
payee!(Safe, "test.Safe", text);

#[derive(Grain)]
pub struct Payroll {
    #[state("wages")]
    wages: Table<Address<Payee>, u64>,
    #[state("paid")]
    paid: Persistent<BTreeMap<Address<Payee>, u64>>,
}

#[millet::grain(name = "test.Payroll", key = int)]
impl Payroll {
    async fn hire(&mut self, payee: Address<Payee>, wage: u64) {
        self.wages.insert(payee, wage);
    }

    #[transaction]
    async fn pay(&mut self, ctx: &Ctx<Self>) -> CallResult<BTreeMap<Address<Payee>, u64>> {
        for (payee, wage) in self.wages.iter() {
            ctx.at(payee).touch().await?;
            ctx.at(payee).credit(*wage).await?;
            *self.paid.entry(payee.clone()).or_default() += wage;
        }
        Ok(self.paid.clone())
    }

    async fn tip_later(&mut self, ctx: &Ctx<Self>) -> Result<(), PlatformError> {
        self.wages.iter().try_for_each(|(payee, _)| ctx.send_to_after(payee, 60 * SECOND).credit(1))
    }

    async fn askers(&mut self, ctx: &Ctx<Self>) -> Result<Vec<Option<String>>, PlatformError> {
        let mut askers = Vec::new();
        for (payee, _) in self.wages.iter() {
            askers.push(ctx.at(payee).asker().await?);
        }
        Ok(askers)
    }

    /// Has the name of an option of references.
    async fn detached(&self) -> bool {
        true
    }
}

fn payroll(node: NodeBuilder) -> NodeBuilder {
    node.grain::<Payroll>().grain::<Till>().grain::<Safe>()
}

fn payees() -> Result<[Address<Payee>; 2], PlatformError> {
    Ok([Address::<SafeService>::new("a/b")?.upcast(), Address::<TillService>::new(7)?.upcast()])
}

#[tokio::test(start_paused = true)]
async fn a_paper_reaches_both_types_on_another_node_also_after_a_crash() {
    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    cluster.add_with(|node| node.grain::<Reader>().grain::<Club>()).await.unwrap();
    let host = cluster.add_with(|node| node.grain::<Paper>()).await.unwrap();
    let (paper, club) = (Address::<PaperService>::new(1).unwrap(), cluster.get::<Club>("chess"));
    cluster.get::<Reader>(7).follow(paper.clone()).await.unwrap();
    cluster.at(&paper).register(club.address().unwrap().upcast()).await.unwrap();
    cluster.crash(host);
    cluster.add_with(|node| node.grain::<Paper>()).await.unwrap();
    pass(10 * SECOND).await;

    cluster.at(&paper).print("rain".into()).await.unwrap();
    pass(SECOND).await;
    let reader = Address::<ReaderService>::new(7).unwrap().upcast::<Listener>();
    assert_eq!(cluster.node(0).grains().at(&reader).notify("sun".into()).await, Ok(2));
    assert_eq!(club.notify("sun".into()).await, Ok(7));
}

#[tokio::test(start_paused = true)]
async fn calls_through_an_interface_join_a_transaction_and_stored_addresses_come_back() {
    let mut cluster = Cluster::start(2, payroll).await.unwrap();
    let [safe, till] = payees().unwrap();
    let payroll = cluster.node(1).get::<Payroll>(0);
    payroll.hire(safe.clone(), 10).await.unwrap();
    payroll.hire(till.clone(), 40).await.unwrap();
    payroll.pay().await.unwrap();
    payroll.tip_later().await.unwrap();
    cluster.leave(1).await;

    let payroll = cluster.get::<Payroll>(0);
    assert_eq!(payroll.pay().await, Ok([(safe.clone(), 20), (till.clone(), 80)].into()));
    assert_eq!(payroll.pay().await, Err(CallError::App("full".into())));
    assert_eq!(cluster.at(&safe).coins().await, Ok(20));
    pass(120 * SECOND).await;
    assert_eq!((cluster.at(&safe).coins().await, cluster.at(&till).coins().await), (Ok(21), Ok(81)));
}

#[tokio::test(start_paused = true)]
async fn w15_an_address_carries_nothing_of_the_turn_that_stored_it() {
    let cluster = Cluster::start(1, payroll).await.unwrap();
    let (payroll, [safe, _]) = (cluster.get::<Payroll>(0), payees().unwrap());
    payroll.with_context("asker", "ada").hire(safe, 1).await.unwrap();
    assert_eq!(payroll.with_context("asker", "bob").askers().await, Ok(vec![Some("bob".into())]));
    assert_eq!(payroll.askers().await, Ok(vec![None]));
}

#[tokio::test(start_paused = true)]
async fn a_typed_reference_has_options_and_the_grains_own_method_comes_first() {
    let cluster = Cluster::start(1, payroll).await.unwrap();
    let [safe, _] = payees().unwrap();
    assert_eq!(cluster.get::<Till>(1).detached().with_deadline(2 * SECOND).asker().await, Ok(None));
    cluster.get::<Till>(1).with_deadline(SECOND / 2).asker().await.unwrap_err();
    cluster.at(&safe).with_deadline(SECOND / 2).asker().await.unwrap_err();
    assert_eq!(cluster.get::<Payroll>(0).detached().await, Ok(true));
}

#[test]
fn an_address_is_a_text_and_one_of_another_type_is_refused() {
    let read =
        |json: &str| serde_json::from_str::<Address<Listener>>(json).map_err(|error| error.to_string());
    let club = read(r#""guide.Club/7/a""#).unwrap();
    assert_eq!(serde_json::to_string(&club).unwrap(), r#""guide.Club/7/a""#);
    assert_eq!(club.downcast::<ClubService>(), Address::new("7/a").ok());
    assert_eq!(club.downcast::<ReaderService>(), None);
    for (json, says) in [
        (r#""guide.Paper/1""#, r#"the address of a guide.Reader or guide.Club, not of a "guide.Paper""#),
        (r#""guide.Reader/ada""#, "has an integer key"),
        (r#""guide.Club/""#, "may not be empty"),
        (r#""guide.Club""#, "an address is TYPE/KEY"),
        ("7", "as the text TYPE/KEY"),
    ] {
        assert!(read(json).unwrap_err().contains(says), "{json}: {:?}", read(json));
    }
    assert!(matches!(Address::<ClubService>::new(7).unwrap_err().kind(), ErrorKind::BadKey { .. }));
}

/// A later build of the paper, whose interface has lost a type.
mod narrower {
    use super::*;

    #[derive(Grain)]
    pub struct Paper {
        #[state("listeners")]
        listeners: Persistent<std::collections::BTreeSet<Address<ReaderService>>>,
    }

    #[millet::grain(name = "guide.Paper", key = int)]
    impl Paper {
        async fn count(&self) -> usize {
            self.listeners.len()
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_build_that_cannot_read_stored_addresses_is_named_by_the_check_and_by_its_calls() {
    let old = Node::builder().grain::<Paper>().manifest().unwrap();
    let report = compare(&old, &Node::builder().grain::<narrower::Paper>().manifest().unwrap()).unwrap();
    let mut breaking = report.findings().filter(|finding| finding.severity == Severity::Breaking);
    assert!(breaking.any(|finding| finding.subject.ends_with("[]::guide.Club")), "{report}");

    let mut cluster = Cluster::start(0, |node| node).await.unwrap();
    cluster.add_with(|node| node.grain::<Paper>()).await.unwrap();
    cluster.get::<Paper>(1).register(Address::<ClubService>::new("chess").unwrap().upcast()).await.unwrap();
    cluster.leave(0).await;
    cluster.add_with(|node| node.grain::<narrower::Paper>()).await.unwrap();
    let error = cluster.get::<narrower::Paper>(1).count().await.unwrap_err().to_string();
    assert!(error.contains(r#"the address of a guide.Reader, not of a "guide.Club""#), "{error}");
}

#[derive(Grain)]
pub struct Bursar {
    #[tasks]
    tasks: Tasks,
}

#[millet::grain(name = "test.Bursar", key = int)]
impl Bursar {
    /// Its step fails once, after the payment.
    #[task]
    async fn grant(task: &mut Task, payee: Address<Payee>) -> TaskResult<()> {
        task.step("pay", async move |step| {
            step.at(&payee).credit(5).await?;
            if step.attempt() == 1 { Err(StepError::unknown("the line has dropped")) } else { Ok(()) }
        })
        .await
    }

    async fn award(&mut self, ctx: &Ctx<Self>, payee: Address<Payee>) -> Result<(), PlatformError> {
        self.tasks.start(ctx, &payee.to_string(), Self::grant(payee)).map(drop)
    }
}

#[tokio::test(start_paused = true)]
async fn a_step_that_is_retried_pays_an_address_once() {
    let cluster = Cluster::start(2, |node| payroll(node).grain::<Bursar>()).await.unwrap();
    for payee in payees().unwrap() {
        cluster.get::<Bursar>(1).award(payee.clone()).await.unwrap();
        pass(60 * SECOND).await;
        assert_eq!(cluster.at(&payee).coins().await, Ok(5));
    }
}
