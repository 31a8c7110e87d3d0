//! Forecasts and decisions, by the public interface. One program, since each takes seconds to build.

mod backtest;
mod bursts;
mod common;
mod controller;
mod events;
mod forecasts;
mod formulas;
mod gauges;
mod judges;
mod pasts;
mod reasons;
mod traces;
