//! CUBIC with a larger minimum window.
//!
//! Each loss shrinks CUBIC's window, and it does not grow while a game sends less than it may. So random loss leaves two
//! packets a round trip, and positions wait. quinn marks its BBR as experimental.

use std::{any::Any, sync::Arc, time::Instant};

use quinn::congestion::{Controller, ControllerFactory, CubicConfig};
use quinn_proto::RttEstimator;

/// Little more than the initial window of RFC 9002. It allows 200 KiB a second at a round trip of 80 ms.
const MIN_WINDOW_BYTES: u64 = 16 * 1024;

pub(crate) struct Factory;

struct FlooredCubic(Box<dyn Controller>);

impl ControllerFactory for Factory {
    fn build(self: Arc<Self>, now: Instant, mtu: u16) -> Box<dyn Controller> {
        Box::new(FlooredCubic(Arc::new(CubicConfig::default()).build(now, mtu)))
    }
}

impl Controller for FlooredCubic {
    fn window(&self) -> u64 {
        self.0.window().max(MIN_WINDOW_BYTES)
    }

    fn on_ack(&mut self, now: Instant, sent: Instant, bytes: u64, is_app_limited: bool, rtt: &RttEstimator) {
        self.0.on_ack(now, sent, bytes, is_app_limited, rtt);
    }

    fn on_congestion_event(&mut self, now: Instant, sent: Instant, is_persistent: bool, lost_bytes: u64) {
        self.0.on_congestion_event(now, sent, is_persistent, lost_bytes);
    }

    fn on_mtu_update(&mut self, mtu: u16) {
        self.0.on_mtu_update(mtu);
    }

    fn clone_box(&self) -> Box<dyn Controller> {
        Box::new(Self(self.0.clone_box()))
    }

    fn initial_window(&self) -> u64 {
        self.0.initial_window()
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn window_after_losses(factory: Arc<dyn ControllerFactory>) -> u64 {
        let start = Instant::now();
        let mut controller = factory.build(start, 1200);
        for at in (1..10).map(|seconds| start + Duration::from_secs(seconds)) {
            controller.on_congestion_event(at, at, false, 100);
        }
        controller.window()
    }

    #[test]
    fn a_loss_each_second_closes_only_the_window_of_plain_cubic() {
        assert_eq!(window_after_losses(Arc::new(CubicConfig::default())), 2400);
        assert_eq!(window_after_losses(Arc::new(Factory)), MIN_WINDOW_BYTES);
    }
}
