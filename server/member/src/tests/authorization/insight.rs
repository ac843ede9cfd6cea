//! The calls of the console, and those for quotas.

use quorate_net::Channel;
use quorate_proto::insight::{insight_client::InsightClient, quotas_client::QuotasClient, *};

use super::{
    asker::Asker,
    calls::{
        Call, LEASE_OF_B, LEASE_OF_C_AND_Q, READ_A, READ_B, READ_B_C_Q, READ_C_Q, READ_RANGE, calls,
    },
    needs::Needs,
};

fn insight(asker: &Asker) -> InsightClient<Channel> {
    InsightClient::new(asker.channel.clone())
}

fn quotas(asker: &Asker) -> QuotasClient<Channel> {
    QuotasClient::new(asker.channel.clone())
}

fn ranges(key: &'static str, end: &'static str) -> Vec<KeyRange> {
    vec![KeyRange {
        key: key.into(),
        range_end: end.into(),
    }]
}

pub(super) fn of_insight() -> Vec<Call> {
    calls! {
        "Insight/List everything", Needs::Root,
            |asker| insight(&asker).list(asker.ask(ListRequest::default()));
        "Insight/List interval", READ_RANGE,
            |asker| insight(&asker).list(asker.ask(ListRequest { ranges: ranges("a", "d"), ..Default::default() }));
        "Insight/List empty interval", Needs::Token,
            |asker| insight(&asker).list(asker.ask(ListRequest { ranges: ranges("d", "a"), ..Default::default() }));
        "Insight/History key", READ_A,
            |asker| insight(&asker).history(asker.ask(HistoryRequest { key: "a".into(), ..Default::default() }));
        "Insight/Changes everything", Needs::Root,
            |asker| insight(&asker).changes(asker.ask(ChangesRequest::default()));
        "Insight/Changes key", READ_A,
            |asker| insight(&asker).changes(asker.ask(ChangesRequest { ranges: ranges("a", ""), ..Default::default() }));
        "Insight/Log everything", Needs::Root, |asker| insight(&asker).log(asker.ask(LogRequest::default()));
        "Insight/Log key", READ_A,
            |asker| insight(&asker).log(asker.ask(LogRequest { ranges: ranges("a", ""), ..Default::default() }));
        "Insight/Find everything", Needs::Root, |asker| insight(&asker).find(asker.ask(FindRequest::default()));
        "Insight/Find interval", READ_RANGE,
            |asker| insight(&asker).find(asker.ask(FindRequest { ranges: ranges("a", "d"), ..Default::default() }));
        "Insight/RevisionAt everything", Needs::Root,
            |asker| insight(&asker).revision_at(asker.ask(RevisionAtRequest { time_ms: u64::MAX, ..Default::default() }));
        "Insight/RevisionAt key", READ_A,
            |asker| insight(&asker).revision_at(asker.ask(RevisionAtRequest { ranges: ranges("a", ""), time_ms: u64::MAX, ..Default::default() }));
        "Insight/Access", Needs::NoBadToken, |asker| insight(&asker).access(asker.ask(AccessRequest::default()));
        "Insight/Access itself", Needs::Token,
            |asker| insight(&asker).access(asker.ask(AccessRequest { user: asker.name.into(), role: asker.name.into(), lists_names: false }));
        "Insight/Access another user", Needs::Being("none"),
            |asker| insight(&asker).access(asker.ask(AccessRequest { user: "none".into(), ..Default::default() }));
        "Insight/Access another's role", Needs::Being("none"),
            |asker| insight(&asker).access(asker.ask(AccessRequest { role: "none".into(), ..Default::default() }));
        "Insight/Access names", Needs::Root,
            |asker| insight(&asker).access(asker.ask(AccessRequest { lists_names: true, ..Default::default() }));
        "Insight/Queues everything", Needs::Root,
            |asker| insight(&asker).queues(asker.ask(QueuesRequest::default()));
        "Insight/Queues interval", READ_RANGE,
            |asker| insight(&asker).queues(asker.ask(QueuesRequest { ranges: ranges("a", "d"), ..Default::default() }));
        "Insight/Leases", READ_B_C_Q,
            |asker| insight(&asker).leases(asker.ask(LeasesRequest::default()));
        "Insight/Leases lease of b", READ_B,
            |asker| insight(&asker).leases(asker.ask(LeasesRequest { id: LEASE_OF_B, ..Default::default() }));
        "Insight/Leases lease of c and q", READ_C_Q,
            |asker| insight(&asker).leases(asker.ask(LeasesRequest { id: LEASE_OF_C_AND_Q, ..Default::default() }));
        "Insight/Sizes", Needs::Root, |asker| insight(&asker).sizes(asker.ask(SizesRequest::default()));
        "Insight/Activity", Needs::Root, |asker| insight(&asker).activity(asker.ask(ActivityRequest::default()));
        "Insight/Report", Needs::Root, |asker| insight(&asker).report(asker.ask(ReportRequest::default()));
        "Insight/Overview", Needs::Root, |asker| insight(&asker).overview(asker.ask(OverviewRequest::default()));
        "Quotas/Set", Needs::Root,
            |asker| quotas(&asker).set(asker.ask(SetQuotaRequest { prefix: "a".into(), limit_bytes: 1 << 30 }));
        "Quotas/List", Needs::Root, |asker| quotas(&asker).list(asker.ask(ListQuotasRequest {}));
        "Quotas/Delete", Needs::Root,
            |asker| quotas(&asker).delete(asker.ask(DeleteQuotaRequest { prefix: "a".into() }));
    }
}
