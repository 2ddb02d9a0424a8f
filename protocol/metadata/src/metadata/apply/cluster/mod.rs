//! Applies the commands on members, the topology, cluster settings, leases and locks.

mod alerts;
mod attendance;
mod class_guard;
mod control;
mod https;
mod leases;
mod lock;
mod member;
mod options;
mod settings;
mod single_copies;
mod ticket;
