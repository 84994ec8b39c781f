//! Erases the type of a grain. This is compiled for every grain type, so keep it short: `cargo xtask weight` counts it.

use std::pin::pin;

use millet_commit::fields::field::{Field, Visitor};
use millet_core::{BootTime, BoxFuture, Key};

use super::{
    run::{EndsIfUnwound, after_first_turn},
    turn::PlainTurn,
};
use crate::{
    Create, Ctx, Dispatch, EndReason, Grain, PackedMemory, Persist,
    activation::{
        any_ctx::AnyCtx,
        any_grain::{AnyGrain, GrainTable, Made, PlainTurns},
        source::Source,
    },
    calling::{erased::take, message::Message, service::ServiceTable},
    state::save_policy::needs_save,
};

impl GrainTable {
    pub(crate) const fn of<G: Grain>() -> Self {
        Self {
            service: ServiceTable::of::<G::Service>(),
            migrates: G::MIGRATES,
            indexes: G::INDEXES,
            create: create::<G>,
        }
    }
}

fn create<G: Grain>(key: &Key, source: &dyn Source) -> Made {
    let mut c = Create::new(key, source);
    let grain = Box::new(G::create(&mut c));
    (grain, c.declared)
}

impl<G: Grain> AnyGrain for G {
    fn write<'a>(&'a mut self, ctx: &'a AnyCtx, mut message: Box<Message>) -> BoxFuture<'a, ()> {
        pinned(Box::new(G::Service::write(self, Ctx::of(ctx), take(&mut message.msg))))
    }

    fn write_each<'a>(&'a mut self, turns: &'a mut dyn PlainTurns) -> BoxFuture<'a, ()> {
        // Allocated first, so that the future is built in its place and not copied there.
        let place = Box::new_uninit();
        let future = Box::write(place, async move {
            loop {
                let has_panicked = {
                    let (ctx, message, batch) = turns.current();
                    let method = pin!(G::Service::write(&mut *self, Ctx::of(ctx), take(&mut message.msg)));
                    PlainTurn::new(ctx, method, message.info.name, Some(batch)).await
                };
                if !turns.goes_on(has_panicked) {
                    return;
                }
            }
        });
        pinned(future)
    }

    fn read<'a>(&'a self, ctx: &'a AnyCtx, mut message: Box<Message>) -> BoxFuture<'a, ()> {
        let place = Box::new_uninit();
        let future = Box::write(place, G::Service::read(self, Ctx::of(ctx), take(&mut message.msg)));
        pinned(future)
    }

    fn run_alone(
        mut self: Box<Self>,
        ctx: AnyCtx,
        message: &mut Message,
        began: BootTime,
    ) -> BoxFuture<'static, ()> {
        let (name, msg) = (message.info.name, take(&mut message.msg));
        let place = Box::new_uninit();
        let future = Box::write(place, async move {
            let has_panicked = 'turn: {
                #[expect(
                    clippy::needless_late_init,
                    reason = "declared first, it is dropped after the method"
                )]
                let _guard;
                let method = pin!(G::Service::write(&mut *self, Ctx::of(&ctx), msg));
                if !PlainTurn::new(&ctx, method, name, None).await {
                    break 'turn false;
                }
                _guard = EndsIfUnwound(&ctx);
                true
            };
            if let Some(rest) = after_first_turn(ctx, self, has_panicked, (name, began)) {
                rest.await;
            }
        });
        pinned(future)
    }

    fn persist(&mut self, see: Visitor<'_>) {
        Grain::persist(self, &mut Persist(see));
    }

    // Every exclusive turn asks. Here the compiler sees the fields, and needs no call for each.
    #[inline]
    fn is_dirty(&mut self) -> bool {
        let mut is_dirty = false;
        Grain::persist(self, &mut Persist(&mut noting_dirty(&mut is_dirty)));
        is_dirty
    }

    fn activate<'a>(&'a mut self, ctx: &'a AnyCtx) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(Grain::activate(self, Ctx::of(ctx)))
    }

    fn deactivate<'a>(&'a mut self, ctx: &'a AnyCtx, why: EndReason) -> BoxFuture<'a, ()> {
        Box::pin(Grain::deactivate(self, Ctx::of(ctx), why))
    }

    fn pack_memory(&mut self, memory: &mut PackedMemory) -> Result<(), String> {
        Grain::pack_memory(self, memory)
    }

    fn unpack_memory(&mut self, memory: &PackedMemory) -> Result<(), String> {
        Grain::unpack_memory(self, memory)
    }
}

/// A closure within the `impl` would be compiled again for each grain type.
#[inline(always)]
fn noting_dirty(is_dirty: &mut bool) -> impl FnMut(&mut dyn Field) {
    |field| *is_dirty |= needs_save(field)
}

#[inline(always)]
fn pinned<'a>(future: Box<dyn Future<Output = ()> + Send + 'a>) -> BoxFuture<'a, ()> {
    Box::into_pin(future)
}
