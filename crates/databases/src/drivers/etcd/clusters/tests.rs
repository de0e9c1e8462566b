//! The choice between clusters, for states that real members pass through too quickly.

use super::{
    Standing::{Disputed, Early, Empty, Stray, Usable},
    *,
};

/// The leader 0 stands for none.
fn member(cluster: u64, id: u64, leader: u64, members: &[u64]) -> Member {
    let (name, leader) = (format!("etcd-{id}"), Some(leader).filter(|it| *it > 0));
    Member { name, cluster, id, leader, members: members.to_vec(), has_ledger: Some(true) }
}

fn of_three(id: u64, leader: u64) -> Member {
    member(7, id, leader, &[1, 2, 3])
}

/// Member 1 after `--force-new-cluster`.
fn forced() -> Member {
    member(7, 1, 1, &[1])
}

fn using(member: &Member) -> Clusters {
    let mut clusters = Clusters::default();
    clusters.adopt(member);
    clusters
}

/// The standing of the first member.
fn first(clusters: &mut Clusters, all: &[Member], now: Instant) -> Standing {
    clusters.learn(all, now);
    clusters.judge(&all[0], all, now)
}

#[test]
fn a_starting_gateway_uses_a_member_unless_another_cluster_counts_as_much() {
    for (case, all, standing) in [
        ("one server under two names", [forced(), forced()], Usable),
        ("a replacement", [of_three(1, 2), member(7, 4, 2, &[1, 2, 4])], Usable),
        ("a new leader", [of_three(1, 0), member(7, 4, 4, &[1, 2, 3, 4])], Usable),
        ("a member with a wrong token", [of_three(1, 2), member(8, 3, 0, &[1, 2, 3])], Usable),
        ("beside a stray", [of_three(2, 2), forced()], Usable),
        ("a forced stray", [forced(), of_three(2, 2)], Stray),
        ("an empty stray", [member(8, 1, 1, &[1]), of_three(2, 2)], Stray),
        ("an election", [forced(), of_three(2, 0)], Disputed),
        ("the stray was the leader", [forced(), of_three(2, 1)], Disputed),
        ("two that are alone", [forced(), member(7, 2, 2, &[2])], Disputed),
        ("a stray that has grown", [member(7, 1, 1, &[1, 4]), of_three(2, 2)], Disputed),
        ("two clusters", [of_three(1, 1), member(8, 4, 4, &[4, 5, 6])], Disputed),
    ] {
        assert_eq!(first(&mut Clusters::default(), &all, Instant::now()), standing, "{case}");
    }
}

#[test]
fn a_starting_gateway_waits_for_a_cluster_that_it_has_seen() {
    let (mut clusters, now) = (Clusters::default(), Instant::now());
    assert_eq!(first(&mut clusters, &[forced(), of_three(2, 0)], now), Disputed);
    assert_eq!(first(&mut clusters, &[forced()], now), Early);
    assert_eq!(first(&mut clusters, &[forced()], now + MAX_ABSENCE), Usable);
}

#[test]
fn a_known_stray_stays_refused_until_it_rejoins() {
    let (mut clusters, now) = (using(&of_three(1, 1)), Instant::now());
    assert_eq!(first(&mut clusters, &[forced(), of_three(2, 2)], now), Stray);
    for later in [now, now + 100 * MAX_ABSENCE] {
        assert_eq!(first(&mut clusters, &[forced()], later), Stray);
    }
    assert_eq!(first(&mut clusters, &[member(7, 4, 2, &[2, 3, 4])], now), Usable);
}

#[test]
fn a_running_gateway_follows_a_restore_at_once_and_a_lone_member_once_the_others_are_gone() {
    let (mut clusters, now) = (using(&of_three(1, 1)), Instant::now());
    assert_eq!(first(&mut clusters, &[member(8, 4, 4, &[4, 5, 6])], now), Usable);
    assert_eq!(first(&mut clusters, &[forced()], now), Early);
    assert_eq!(first(&mut clusters, &[forced()], now + MAX_ABSENCE), Usable);
    // An old member without a leader stops nothing.
    assert_eq!(first(&mut clusters, &[forced(), of_three(3, 0)], now + MAX_ABSENCE), Usable);
}

#[test]
fn a_running_gateway_keeps_its_cluster_unless_that_is_alone_beside_one_of_several() {
    let (other, now) = (member(8, 4, 4, &[4, 5, 6]), Instant::now());
    for (leader, standing) in [(2, Stray), (0, Disputed)] {
        let all = [other.clone(), of_three(2, leader)];
        assert_eq!(first(&mut using(&of_three(1, 1)), &all, now), standing);
    }
    assert_eq!(first(&mut using(&forced()), &[forced(), of_three(2, 2)], now), Stray);
}

#[test]
fn a_cluster_without_the_ledger_never_wins_against_a_member_with_it() {
    let other = |has_ledger| Member { has_ledger, ..member(8, 2, 2, &[1, 2, 3]) };
    let now = Instant::now();
    for mut clusters in [using(&forced()), Clusters::default()] {
        assert_eq!(first(&mut clusters, &[other(None), forced()], now), Disputed);
        assert_eq!(first(&mut clusters, &[other(Some(false)), forced()], now), Empty);
        assert_eq!(first(&mut clusters, &[other(Some(false))], now), Empty);
        assert!(!clusters.is_refused(&forced()));
        assert_eq!(first(&mut clusters, &[other(Some(true))], now), Usable);
    }
}
