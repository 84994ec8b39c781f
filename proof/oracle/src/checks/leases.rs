//! I1b and I1c, which are G1(b): no two sessions hold one grain, or one shard, at the same time. Where clocks were
//! outside their bound that is not promised, and overlaps are only counted.

use std::collections::BTreeMap;

use crate::{findings::Findings, history::Invariant, run::Lease, time::Micros};

/// A lease that began before that of another session had ended.
pub(crate) struct Overlap<'a> {
    earlier: &'a Lease,
    later: &'a Lease,
}

impl Overlap<'_> {
    pub(crate) fn length_us(&self) -> Micros {
        self.earlier.until.min(self.later.until) - self.later.from
    }
}

pub(super) fn check(f: &mut Findings<'_>) {
    let run = f.run;
    if !run.header.limits.clocks_within_bound {
        return;
    }
    let invariant =
        |lease: &Lease| if lease.of.contains('/') { Invariant::GrainLeases } else { Invariant::ShardLeases };
    run.leases.iter().for_each(|lease| f.checked(invariant(lease), 1));
    for Overlap { earlier, later } in overlaps(&run.leases) {
        let what = format!(
            "session {} held it from {} ms on, session {} until {} ms",
            later.session,
            later.from / 1000,
            earlier.session,
            earlier.until / 1000
        );
        f.violated_elsewhere(invariant(later), &later.of, what);
    }
}

pub(crate) fn overlaps(leases: &[Lease]) -> Vec<Overlap<'_>> {
    let mut in_order: Vec<&Lease> = leases.iter().collect();
    in_order.sort_by_key(|lease| lease.from);
    let (mut longest, mut found) = (BTreeMap::<&str, &Lease>::new(), Vec::new());
    for later in in_order {
        let earlier = longest.entry(&later.of).or_insert(later);
        if earlier.session != later.session && earlier.until > later.from {
            found.push(Overlap { earlier, later });
        }
        if later.until > earlier.until {
            *earlier = later;
        }
    }
    found
}
