//! Orders of events that real servers pass through too quickly.

use super::{
    Membership::{Doubtful, Empty, Keeper, Left, Member},
    *,
};

const SPLIT: &str = "standalone+ | leader- follower-";

/// A `|` separates ensembles. A `+` marks a server with the ledger, and a `-` one without it.
fn see(known: &mut Known, text: &str) -> Vec<Membership> {
    let (mut groups, mut ledgers, mut names) = (Vec::new(), Ledgers::new(), 'a'..='z');
    for group in text.split('|') {
        let server = |word: &str| {
            let (address, mode) =
                (names.next().unwrap().to_string(), word.trim_end_matches(['+', '-']));
            ledgers.extend((mode != word).then(|| (address.clone(), word.ends_with('+'))));
            let mode = (mode != "down").then(|| mode.to_owned());
            Server { address, mode, version: None, round_trip: None, trouble: None }
        };
        groups.push(group.split_whitespace().map(server).collect::<Vec<_>>());
    }
    let serving = groups.iter().filter(|it| it[0].serves());
    let ensembles: Vec<Vec<_>> = serving.map(|it| it.iter().collect()).collect();
    known.learn(&groups.concat(), &ensembles, Some(&ledgers), &[]);
    groups.iter().flatten().map(|it| known.membership(&it.address)).collect()
}

#[test]
fn an_ensemble_wins_only_if_it_shows_the_ledger_or_no_other_server_can_have_it() {
    for (text, expected) in [
        (SPLIT, [Keeper, Empty, Empty]),
        ("standalone+ | follower | down", [Keeper, Doubtful, Member]),
        ("standalone | leader- follower-", [Doubtful; 3]),
        ("standalone+ | leader follower+", [Left, Member, Member]),
        ("standalone- | leader- follower-", [Left, Member, Member]),
    ] {
        assert_eq!(see(&mut Known::default(), text), expected, "{text}");
    }
}

#[test]
fn empty_servers_stay_refused_until_they_have_the_ledger_or_it_is_lost() {
    for (text, expected) in [
        ("down | leader- follower-", [Member, Empty, Empty]),
        ("standalone+ | leader- | down", [Keeper, Empty, Empty]),
        ("standalone+ | down down", [Member, Empty, Empty]),
        ("leader+ follower+ follower+", [Member; 3]),
        ("follower- leader- follower-", [Member; 3]),
    ] {
        let mut known = Known::default();
        see(&mut known, SPLIT);
        assert_eq!(see(&mut known, text), expected, "{text}");
    }
}

#[test]
fn a_server_that_has_left_stays_refused_when_the_others_lose_their_data() {
    let mut known = Known::default();
    see(&mut known, "standalone+ | leader+ follower+");
    assert_eq!(see(&mut known, SPLIT), [Left, Empty, Empty]);
    assert_eq!(see(&mut known, "standalone+ | down down"), [Left, Empty, Empty]);
    assert_eq!(see(&mut known, "down | leader- follower-"), [Left, Member, Member]);
}
