//! The third question, for a search: which orders may be paid twice, and what could it not see?

use std::collections::{BTreeMap, BTreeSet};

use oncegate_core::domain::looks_random;

use super::{
    callers::are_different_callers,
    paid::{Payments, paid},
    release::releasable,
    status::was_unprotected,
    words::{grouped, printable, several},
};
use crate::admin::{
    directory::{CALLER, ORDER},
    types::{
        Group, Key, Likeness, Mood, Notice, Paid, SearchEnd, SearchSummary, SharedOrder, Topic,
    },
};

const LIMITS: &str = "A search can't see keys that have expired, or were released or erased. It also misses a \
    payment that came without a key, or while protection was bypassed or retired.";

const WITHOUT_MATCH: &str =
    "So this doesn't prove that nothing was paid. The whole text must equal a key or a reference.";

const WITHOUT_CALLER: &str =
    "These keys have no reference “caller”, so they can also belong to different callers.";

/// With fewer letters and digits, two callers can choose one key by chance.
const MIN_RANDOM_KEY: usize = 16;

/// `end` is `None` while the search runs, and if it was cut off. Only the end says which matches belong together.
pub(crate) fn of_search(text: &str, keys: &[&Key], end: Option<&SearchEnd>) -> SearchSummary {
    let mut notices = Vec::new();
    let mut add = |topic, mood, text: Option<String>| {
        notices.extend(text.map(|text| Notice::new(topic, mood, "", text)));
    };
    if let Some(end) = end {
        for group in &end.groups {
            let payments = Payments::of(members(group, keys));
            if is_one_on_each_route(&payments) {
                add(Topic::SeveralRoutes, Mood::Note, Some(about_routes(group, &payments)));
            } else {
                add(Topic::Twice, Mood::Bad, about_group(group, keys, &payments));
            }
        }
        let repeated = under_other_callers(keys);
        for keys in &repeated {
            add(Topic::Twice, Mood::Bad, Some(about_random_key(keys)));
        }
        for order in end.several_callers.iter().filter(|it| !is_one_client(it, &repeated)) {
            add(Topic::SeveralCallers, Mood::Warn, Some(about_callers(order)));
        }
        add(Topic::WasUnprotected, Mood::Warn, was_unprotected(end.was_unprotected.iter()));
        add(Topic::Redirects, Mood::Note, about_redirects(keys));
        add(Topic::Beside, Mood::Note, beside_the_order(keys));
        add(Topic::Near, Mood::Note, about_near(end));
        add(Topic::Apart, Mood::Note, about_apart(end));
    } else {
        add(Topic::Twice, Mood::Bad, without_groups(keys));
    }
    let limits = if keys.is_empty() { format!("{LIMITS} {WITHOUT_MATCH}") } else { LIMITS.into() };
    add(Topic::Limits, Mood::Note, Some(limits));
    let before_release = end.map_or_default(|end| other_payers(keys, &end.groups));
    SearchSummary { headline: headline(text, keys), notices, before_release }
}

fn headline(text: &str, keys: &[&Key]) -> Option<String> {
    let (all, text) = (keys.len() as u64, printable(text));
    let found = match Payments::of(keys.iter().copied()).possible() as u64 {
        _ if all == 0 => return None,
        possible if possible == all => format!("{} for “{text}”", several(all, "payment")),
        0 => format!("{} for “{text}”, and no stored success", several(all, "request")),
        possible => format!(
            "{} for “{text}”, of which {} may have paid",
            several(all, "request"),
            grouped(possible)
        ),
    };
    Some(found)
}

fn members<'a>(group: &'a Group, keys: &'a [&Key]) -> impl Iterator<Item = &'a Key> {
    keys.iter().copied().filter(|key| group.ids.contains(&key.id))
}

/// Like `order 17`.
fn name_of_order(reference: Option<&str>, value: &str) -> String {
    printable(&format!("{} {value}", reference.unwrap_or("the key")))
}

fn name_of(group: &Group) -> String {
    let order = name_of_order(group.reference.as_deref(), &group.value);
    let Some(caller) = &group.caller else { return order };
    let or_unknown = if group.without_caller > 0 { " or an unknown one" } else { "" };
    format!("{order} of the caller {}{or_unknown}", printable(caller))
}

/// As a charge and its refund are, and nothing else may have paid.
fn is_one_on_each_route(payments: &Payments) -> bool {
    payments.successes.len() > 1 && payments.successes.len() == payments.possible()
}

/// Only a person knows whether the second route refunds, or is another version of the first.
fn about_routes(group: &Group, payments: &Payments) -> String {
    let routes: Vec<_> = payments.successes.keys().map(|route| printable(route)).collect();
    let text = format!(
        "The payments with {} got one success on each of these routes: {}.\n\
         If more than one of them takes money, the order is paid more than once. Check at the API before a refund.",
        name_of(group),
        routes.join(", ")
    );
    if group.caller.is_some() { text } else { format!("{text}\n{WITHOUT_CALLER}") }
}

/// Warns if more than one payment of a group can have paid.
fn about_group(group: &Group, keys: &[&Key], payments: &Payments) -> Option<String> {
    let these =
        |count: usize| format!("{} with {}", several(count as u64, "payment"), name_of(group));
    let (answered, by_route) = (payments.paid(), &payments.successes);
    let mut lines = Vec::new();
    if let successes @ 2.. = answered - payments.redirected {
        let counts = by_route.iter().map(|(route, it)| format!("{it} on {}", printable(route)));
        let counts = counts.collect::<Vec<_>>().join(", ");
        let routes = if by_route.len() > 1 { format!(" ({counts})") } else { String::new() };
        // A refund beside two charges is no third charge.
        let times = by_route.values().copied().max().filter(|most| *most > 1).unwrap_or(successes);
        let or_more = if times < successes { " or more" } else { "" };
        lines.push(format!(
            "{} got a success{routes}. If they are one order, it may be PAID {times} TIMES{or_more}.\n\
             Check at the API before a refund: a decline or a refund can get a 2xx, too.",
            these(successes)
        ));
    }
    if payments.redirected > 0 && answered > 1 {
        lines.push(format!(
            "If the {} are one order, it may have been charged up to {answered} times.",
            these(answered)
        ));
    }
    if payments.open > 0 && payments.possible() > 1 {
        let open = members(group, keys).filter(|key| paid(key) == Paid::Maybe);
        let reasons: BTreeSet<_> = open.map(why_open).collect();
        lines.push(format!(
            "{} of {} {}, and may have run. If they are one order, it may be paid twice.",
            payments.open,
            these(payments.possible()),
            Vec::from_iter(reasons).join(" or ")
        ));
    }
    if !lines.is_empty() && group.caller.is_none() {
        lines.push(WITHOUT_CALLER.to_owned());
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

fn why_open(key: &Key) -> &'static str {
    match key.status() {
        None => "got no result",
        Some(500..) => "got a 5xx",
        Some(_) => "lost an earlier response",
    }
}

fn caller(key: &Key) -> Option<&str> {
    key.references.get(CALLER).map(String::as_str)
}

/// The route, the name and the order of a key whose name no other client would choose.
fn random_name(key: &Key) -> Option<(&str, &str, Option<&String>)> {
    let name = key.request.key.as_deref()?.trim_matches('"');
    let word: String = name.chars().filter(char::is_ascii_alphanumeric).collect();
    (word.len() >= MIN_RANDOM_KEY && looks_random(&word))
        .then(|| (&*key.route, name, key.references.get(ORDER)))
}

/// Each set of keys that may have paid, and that have one random name and one order, but different callers.
fn under_other_callers<'a>(keys: &[&'a Key]) -> Vec<Vec<&'a Key>> {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for key in keys.iter().copied().filter(|key| paid(key) != Paid::No) {
        if let Some(name) = random_name(key) {
            by_name.entry(name).or_default().push(key);
        }
    }
    let has_several_callers = |keys: &Vec<&Key>| {
        let callers = || keys.iter().filter_map(|key| caller(key));
        callers().any(|one| callers().any(|other| are_different_callers(one, other)))
    };
    by_name.into_values().filter(has_several_callers).collect()
}

fn about_random_key(keys: &[&Key]) -> String {
    let name = keys.iter().find_map(|key| key.request.key.as_deref()).map_or_default(printable);
    let order = keys.iter().find_map(|key| key.references.get(ORDER));
    let order = order.map_or_default(|order| format!(" and order {}", printable(order)));
    format!(
        "{} have the random key {name}{order}, and each may have paid. That is probably one client whose \
         credential has changed, so the order may be paid twice.\nCheck at the API before a refund.",
        several(keys.len() as u64, "payment")
    )
}

/// Whether one random key joins all callers of the order.
fn is_one_client(order: &SharedOrder, repeated: &[Vec<&Key>]) -> bool {
    let has = |keys: &[&Key], name: &str| keys.iter().any(|key| caller(key) == Some(name));
    repeated.iter().any(|keys| order.callers.iter().all(|name| has(keys, name)))
}

fn about_callers(order: &SharedOrder) -> String {
    format!(
        "Several callers have {}, and the payments of each count separately.\n\
         Compare “caller” in the rows. A changed credential or a second browser also looks like another caller.",
        name_of_order(order.reference.as_deref(), &order.value)
    )
}

fn about_redirects(keys: &[&Key]) -> Option<String> {
    let count = Payments::of(keys.iter().copied()).redirected;
    (count > 0).then(|| {
        format!(
            "{count} of the matches got a redirect. That can follow a charge or a refusal, so check at the API."
        )
    })
}

fn beside_the_order(keys: &[&Key]) -> Option<String> {
    let count = keys.iter().filter(|key| !key.counts()).count();
    (count > 0).then(|| {
        format!(
            "For {count} of the matches, the text is not the order, but another reference. They count in no warning."
        )
    })
}

fn without_groups(keys: &[&Key]) -> Option<String> {
    let count = Payments::of(keys.iter().copied().filter(|key| key.counts())).possible();
    (count > 1).then(|| {
        format!(
            "{count} of the matches may have paid. Compare their references to see whether they are one order, \
             and check at the API before a refund."
        )
    })
}

fn about_near(end: &SearchEnd) -> Option<String> {
    let by = |likeness| end.near.iter().filter(move |near| near.by == likeness);
    let mut lines: Vec<_> = by(Likeness::Id)
        .map(|near| {
            let id = printable(&near.key.id);
            format!("The text is a key's id. To see that key: oncegate keys show {id}")
        })
        .collect();
    if end.more_near {
        lines.push("There are more near matches. Write the text as it was sent.".to_owned());
    }
    if by(Likeness::Spelling).next().is_some() {
        lines.push("Near matches, which can belong to other orders:".to_owned());
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

fn about_apart(end: &SearchEnd) -> Option<String> {
    let which = if end.more_apart { "The following and more keys" } else { "The following keys" };
    (!end.apart.is_empty()).then(|| {
        format!("{which} have the text only as their amount or caller, and are no matches:")
    })
}

/// For each match that a person can release, names the other key of its order that is most likely to have paid.
fn other_payers(keys: &[&Key], groups: &[Group]) -> BTreeMap<String, String> {
    let repeated = under_other_callers(keys);
    let orders = groups.iter().map(|group| members(group, keys).collect()).chain(repeated);
    let orders: Vec<Vec<&Key>> = orders.collect();
    let about = |key: &Key| {
        releasable(key)?;
        let own = orders.iter().filter(|keys| keys.iter().any(|it| it.id == key.id));
        let others = own.flatten().filter(|it| it.id != key.id && paid(it) != Paid::No);
        let other = others.max_by_key(|it| (it.route == key.route, paid(it)))?;
        let has = if paid(other) == Paid::Yes { "has" } else { "may have" };
        let name = printable(other.request.key.as_ref().unwrap_or(&other.id));
        let result = other.status().map_or_else(|| "no result".to_owned(), |it| it.to_string());
        let risk = if other.route == key.route {
            "If you release this key, its retry can pay the order twice."
        } else {
            "If both routes take money, a retry of this key can pay the order twice."
        };
        let route = printable(&other.route);
        let text = format!(
            "Another key {has} paid this order: “{name}” has {result} on route {route}. {risk}"
        );
        Some((key.id.clone(), text))
    };
    keys.iter().copied().filter_map(about).collect()
}
