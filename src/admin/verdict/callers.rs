//! Decides which keys of an order may belong to one caller. Two callers can each have an order 17.

use std::collections::BTreeMap;

use oncegate_core::domain::CallerName;

/// Whether two values of the reference `caller` certainly name different callers.
pub(crate) fn are_different_callers(one: &str, other: &str) -> bool {
    CallerName::read(one).differs_from(CallerName::read(other))
}

/// Gives each caller its own keys, and all that could be its own. A key with an empty `caller` is anybody's.
pub(crate) fn by_caller<'a, K: Copy>(
    keys: &[K],
    caller: impl Fn(K) -> &'a str,
    may_have_paid: impl Fn(K) -> bool,
) -> Vec<(Option<&'a str>, Vec<K>)> {
    let mut named = BTreeMap::<_, Vec<_>>::new();
    for key in keys {
        named.entry(caller(*key)).or_default().push(*key);
    }
    let unnamed = named.remove("").unwrap_or_default();
    if named.is_empty() {
        return vec![(None, unnamed)];
    }
    // Two names of one form are two callers, so thousands of callers need no comparisons.
    let mut forms = BTreeMap::<_, Vec<_>>::new();
    for name in named.keys() {
        forms.entry(CallerName::read(name).form()).or_default().push(*name);
    }
    let of_caller = |(name, own): (&&'a str, &Vec<K>)| {
        let mut keys = [&own[..], &unnamed].concat();
        // Otherwise a mere decline would join the payments of two callers that have another secret's digests.
        if own.iter().any(|key| may_have_paid(*key)) {
            let own_form = CallerName::read(name).form();
            let others = forms.iter().filter(|(form, _)| **form != own_form).flat_map(|it| it.1);
            let equal = others.filter(|other| !are_different_callers(name, other));
            keys.extend(equal.flat_map(|other| &named[other]));
        }
        (Some(*name), keys)
    };
    named.iter().map(of_caller).collect()
}
