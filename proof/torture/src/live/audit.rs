//! Checks facts while the load runs, and all of them again after the last fault.

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::Instant;

use super::{
    calls::Load,
    facts::Fact,
    outcome::{Failure, Outcome},
};

/// Reads of the audit that are under way.
const AT_ONCE: usize = 8;

impl Load {
    /// It must hold now.
    pub(super) async fn check(&self, fact: &Fact) -> Outcome {
        fact.judge(&self.call(&fact.route, fact.args.clone()).await?)
    }

    /// It must hold in the audit.
    pub(super) fn remember(&self, fact: Fact) {
        self.facts.borrow_mut().push(fact);
    }

    /// It must hold now, and in the audit.
    pub(super) async fn expect(&self, fact: Fact) -> Outcome {
        self.check(&fact).await?;
        self.remember(fact);
        Ok(())
    }

    /// Waits for what a send brings about. It must also hold in the audit.
    pub(super) async fn expect_soon(&self, fact: Fact) -> Outcome {
        self.wait_for(&fact).await?;
        self.remember(fact);
        Ok(())
    }

    /// It must come to hold, and need not last.
    pub(super) async fn wait_for(&self, fact: &Fact) -> Outcome {
        let start = Instant::now();
        while let Err(Failure::Violation(why)) = fact.judge(&self.call(&fact.route, fact.args.clone()).await?)
        {
            self.pause(start, &why).await?;
        }
        Ok(())
    }

    /// Returns how many facts it has read.
    pub(super) async fn audit(&self) -> Outcome<usize> {
        let facts = self.facts.borrow().clone();
        let checks = stream::iter(&facts).map(|fact| self.check(fact)).buffer_unordered(AT_ONCE);
        let held: Vec<()> = checks.try_collect().await?;
        Ok(held.len())
    }
}
