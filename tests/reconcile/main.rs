//! Tests of `keys reconcile` and `keys paid-twice` in the built program.

mod blank;
mod charges;
mod day;
mod exports;
mod generated;
mod incident;
mod last_step;
mod live;
mod merchants;
mod outage;
mod paid_twice;
mod plan;
mod printed;
mod providers;
mod results;
mod routine;
mod shops;
mod steps;
mod verdicts;
mod windows;
