//! Keeps the answers about the catalog until it changes. A change wakes all readers of a query at once, and only the
//! first of them has to compute the answer.

use std::sync::Arc;

use quorate_consul::{Answer, CatalogQuery};

/// Above these limits, the oldest answers are dropped. The newest one always stays.
const ANSWERS_MAX: usize = 256;
const BYTES_MAX: usize = 16 << 20;

/// An answer that readers share.
pub(super) struct Shared {
    pub(super) answer: Answer,
    /// Differs between results.
    pub(super) digest: u64,
}

#[derive(Default)]
pub(super) struct Answers {
    /// See [`Rights::version`](crate::rights::Rights::version).
    rights: Option<u64>,
    /// Oldest first.
    known: Vec<(CatalogQuery, Arc<Shared>)>,
}

impl Answers {
    /// Returns the answer to a query with this version of the rights, and calls `compute` if it is not known.
    pub(super) fn get(
        &mut self,
        query: &CatalogQuery,
        rights: Option<u64>,
        compute: impl FnOnce() -> Answer,
    ) -> Arc<Shared> {
        if self.rights != rights {
            (self.rights, self.known) = (rights, Vec::new());
        }
        if let Some((_, shared)) = self.known.iter().find(|(known, _)| known == query) {
            return shared.clone();
        }
        let answer = compute();
        let digest = quorate_consul::digest(&(&answer.body, answer.hidden));
        let mut bytes = answer.body.len();
        let newest_first = self.known.iter().rev().take(ANSWERS_MAX - 1);
        let kept = newest_first.take_while(|(_, it)| {
            bytes += it.answer.body.len();
            bytes <= BYTES_MAX
        });
        let dropped = self.known.len() - kept.count();
        self.known.drain(..dropped);
        let shared = Arc::new(Shared { answer, digest });
        self.known.push((query.clone(), shared.clone()));
        shared
    }

    /// Call this when the catalog has changed.
    pub(super) fn forget(&mut self) {
        self.known.clear();
    }
}

#[cfg(test)]
mod tests {
    use quorate_consul::{Call, Query, Request};

    use super::*;

    /// Returns whether the answer had to be computed.
    fn ask(answers: &mut Answers, service: &str, rights: Option<u64>, bytes: usize) -> bool {
        let path = format!("/v1/health/service/{service}");
        let request = Request::parse(&path, "", &"dc1".parse().unwrap()).unwrap();
        let Call::Query(Query::Catalog(query)) = request.call else {
            panic!("{path} is no query about the catalog");
        };
        let mut is_computed = false;
        answers.get(&query, rights, || {
            is_computed = true;
            Answer {
                index: 1,
                body: vec![0; bytes],
                hidden: 0,
            }
        });
        is_computed
    }

    #[test]
    fn an_answer_is_computed_once_for_each_change_and_each_version_of_the_rights() {
        let answers = &mut Answers::default();
        let computed = ["web", "db", "web"].map(|service| ask(answers, service, None, 1));
        assert_eq!(computed, [true, true, false]);
        let computed = [1, 1, 2].map(|rights| ask(answers, "web", Some(rights), 1));
        assert_eq!(computed, [true, false, true]);
        answers.forget();
        assert!(ask(answers, "web", Some(2), 1));
    }

    #[test]
    fn a_large_answer_replaces_the_older_ones() {
        let answers = &mut Answers::default();
        let asked = [("db", 1), ("web", BYTES_MAX), ("web", BYTES_MAX), ("db", 1)];
        let computed = asked.map(|(service, bytes)| ask(answers, service, None, bytes));
        assert_eq!(computed, [true, true, false, true]);
    }
}
