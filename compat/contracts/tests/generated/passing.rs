//! A method of a contract passes an error of the platform on.

use millet::{
    prelude::*,
    rt::{CallError, ErrorKind},
};

mod pb {
    millet::include_grains!("passing");
}
use pb::{Courier, CourierGrain, Way};

struct Rider;

impl Grain for Rider {
    type Service = Courier;
    fn create(_: &mut Create<'_, Self>) -> Self {
        Self
    }
}

impl CourierGrain for Rider {
    async fn carry(&mut self, ctx: &Ctx<Self>, mut way: Way) -> Result<Way, CallError<Refusal>> {
        let next = way.through.pop().ok_or(CallError::App(Refusal::not_found("the way ends")))?;
        ctx.get::<Courier>(next).carry(way).await
    }
}

#[tokio::test]
async fn the_caller_tells_a_refusal_from_an_inner_call_that_did_not_run() {
    let node = Node::builder().in_memory().grain::<Rider>().start().await.expect("starts");
    let carry = async |through| node.get::<Courier>(1u64).carry(Way { through }).await;
    assert_eq!(carry(vec![2]).await, Err(CallError::App(Refusal::not_found("the way ends"))));
    let heard = carry(vec![1, 2]).await;
    let Err(CallError::Platform(error)) = heard else { panic!("{heard:?}") };
    assert!(matches!(error.kind(), ErrorKind::CallCycle { .. }), "{error}");
    node.shutdown().await;
}
