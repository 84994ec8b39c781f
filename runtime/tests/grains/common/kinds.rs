//! The grain types that several files use. Each type compiles the runtime once more.

use std::time::Duration;

use millet_runtime::{Create, GrainOptions};

use super::{Kind, Probe, States};

pub struct A;
impl Kind for A {
    const NAME: &'static str = "t.A";
}

pub struct B;
impl Kind for B {
    const NAME: &'static str = "t.B";
}

pub struct Kept;
impl Kind for Kept {
    const NAME: &'static str = "t.Kept";
    fn states(c: &mut Create<'_, Probe<Self>>) -> States {
        let one = c.state::<i64>("one").write_behind(Duration::from_secs(3600));
        States { one: Some(one), ..States::default() }
    }
}

pub struct Stub;
impl Kind for Stub {
    const NAME: &'static str = "t.Stub";
    fn options() -> GrainOptions {
        GrainOptions::sharded(1)
    }
    fn states(c: &mut Create<'_, Probe<Self>>) -> States {
        States { one: Some(c.state("one")), ..States::default() }
    }
}
