//! Runs the loads. The attacks have a program of their own, because they measure the memory of its process.

mod api_servers;
#[path = "../member/mod.rs"]
mod member;
mod smoke;
