//! What is expected until a quarter of an hour from now.

use super::Controller;
use crate::advice::Point;
use crate::erlang::{Variability, smallest_pool};
use crate::forecast::quantile;
use crate::history::ROLLUP_TICKS;
use crate::observation::due_between;

const HORIZON_S: f64 = 900.0;
/// Points of an outlook, besides the first.
const STEPS: u32 = 4;
/// Seconds of the window that the last point is for.
const FAR_S: f64 = 300.0;

impl Controller {
    /// What is expected until a quarter of an hour from now; nothing before the first tick was seen.
    pub fn predict_load(&self) -> Vec<Point> {
        let chances = self.model.near();
        if chances.is_empty() {
            return Vec::new();
        }
        let (tick_s, service_s) = (self.settings.tick_s, self.state.service.mean_s());
        let near = (self.near_load(quantile(&chances, 0.5)), self.p90s.0);
        let far = (self.far_load(quantile(&self.model.far(), 0.5)), self.p90s.1);
        let far = if self.state.history.seen < 3 * ROLLUP_TICKS { near } else { far };
        let first_s = self.lead() as f64 * tick_s + tick_s;
        let (min, max) = self.bounds();
        let point = |i: u32| {
            let part = f64::from(i) / f64::from(STEPS);
            let at = |of: (f64, f64)| of.0 * (1.0 - part) + of.1 * part;
            // What is known to come in the window of the point is the least that will.
            let (from_s, to_s) = (at((first_s - tick_s, HORIZON_S - FAR_S)), at((first_s + tick_s, HORIZON_S)));
            let known = due_between(&self.due, from_s, to_s) * service_s / (to_s - from_s).max(tick_s);
            // An event shows in the first point after its beginning, however short it is.
            let since_s = if i == 0 { 0.0 } else { to_s - (HORIZON_S - first_s).max(0.0) / f64::from(STEPS) };
            let promise = self.state.last.and_then(|(now, _)| self.promise(now, since_s, to_s));
            let promised = promise.map_or((0.0, 0.0), |promise| (promise.p50, promise.p90));
            let p50 = at((near.0, far.0)).max(known).max(promised.0);
            let p90 = at((near.1, far.1)).max(p50).max(promised.1);
            let of = Variability { arrivals: 1.0, service: self.state.service.scv() };
            let agents = smallest_pool(p90, service_s, of, self.settings.late_s(), 0.05, min, max);
            let used = p50.min(f64::from(agents)) / f64::from(agents.max(1));
            Point {
                in_s: at((first_s, HORIZON_S.max(first_s))),
                p50,
                p90,
                cpu: (used * self.state.usage.cpu_each()).min(1.0),
                memory: self.state.usage.memory_each().unwrap_or(used).min(1.0),
                workflows: p50 * self.state.usage.workflows_each(),
                agents,
            }
        };
        (0..=STEPS).map(point).collect()
    }
}
