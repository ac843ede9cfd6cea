//! Member and cluster IDs, derived from the configuration as in etcd. So all members of a static
//! cluster compute the same IDs without communication (`docs/etcd/api.md §9.2`).

use quorate_ids::{ClusterId, MemberId};
use quorate_net::url::Url;
use sha1::{Digest, Sha1};

/// ID of a member of a static cluster: the first eight bytes (big-endian) of a SHA-1 hash over its
/// sorted peer URLs, without separators, and the cluster token.
pub fn member_id(peer_urls: &[Url], cluster_token: &str) -> MemberId {
    let mut urls: Vec<&str> = peer_urls.iter().map(Url::as_str).collect();
    urls.sort_unstable();
    let mut hash = Sha1::new();
    for url in urls {
        hash.update(url);
    }
    hash.update(cluster_token);
    MemberId(first_eight_bytes(hash))
}

/// ID of a static cluster: the first eight bytes (big-endian) of a SHA-1 hash over its members' IDs
/// in ascending order, each as eight big-endian bytes.
pub fn cluster_id(member_ids: impl IntoIterator<Item = MemberId>) -> ClusterId {
    let mut ids: Vec<MemberId> = member_ids.into_iter().collect();
    ids.sort_unstable();
    let mut hash = Sha1::new();
    for id in ids {
        hash.update(id.get().to_be_bytes());
    }
    ClusterId(first_eight_bytes(hash))
}

fn first_eight_bytes(hash: Sha1) -> u64 {
    let digest = hash.finalize();
    let (head, _) = digest
        .split_first_chunk()
        .expect("a SHA-1 digest has 20 bytes");
    u64::from_be_bytes(*head)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn urls(texts: &[&str]) -> Vec<Url> {
        texts.iter().map(|text| Url::parse(text).unwrap()).collect()
    }

    // The expected IDs were reported by etcd 3.5.30 for the same URLs.

    #[test]
    fn single_member_with_default_urls() {
        let id = member_id(&urls(&["http://localhost:2380"]), "etcd-cluster");
        assert_eq!(id, MemberId(0x8e9e_05c5_2164_694d));
        assert_eq!(cluster_id([id]), ClusterId(0xcdf8_1819_4e3a_8c32));
    }

    #[test]
    fn single_member_with_another_port() {
        let id = member_id(&urls(&["http://127.0.0.1:33380"]), "etcd-cluster");
        assert_eq!(id, MemberId(0x5c76_a90a_e78b_cee7));
        assert_eq!(cluster_id([id]), ClusterId(0x536f_0188_ef20_75ac));
    }

    #[test]
    fn order_of_peer_urls_does_not_matter() {
        let expected = MemberId(0x2196_adc8_e3db_5a19);
        for order in [
            ["http://127.0.0.1:33380", "http://127.0.0.1:33381"],
            ["http://127.0.0.1:33381", "http://127.0.0.1:33380"],
        ] {
            assert_eq!(member_id(&urls(&order), "tok-2"), expected);
        }
        assert_eq!(cluster_id([expected]), ClusterId(0x1a49_c6de_bcc0_1b39));
    }

    #[test]
    fn cluster_of_three_members() {
        let member = |port: u16| {
            let url = format!("http://127.0.0.1:{port}");
            member_id(&urls(&[&url]), "etcd-cluster-1")
        };
        let ids = [member(12380), member(22380), member(32380)];
        assert_eq!(
            ids.map(MemberId::get),
            [
                0x8211_f1d0_f64f_3269,
                0x91bc_3c39_8fb3_c146,
                0xfd42_2379_fda5_0e48
            ]
        );
        let reversed = [ids[2], ids[1], ids[0]];
        assert_eq!(cluster_id(ids), ClusterId(0xef37_ad9d_c622_a7c4));
        assert_eq!(cluster_id(reversed), cluster_id(ids));
    }
}
