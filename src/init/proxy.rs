//! Chooses the proxies whose forwarding headers a new file trusts.

use std::collections::BTreeMap;

use http::{HeaderMap, HeaderName, HeaderValue};
use oncegate_core::{domain::Presence, settings::is_local};
use oncegate_tower::message::headers::{TrustedProxies, strip_forged};

use super::{
    draft::Draft,
    error::InitError,
    grammar,
    kind::Kind,
    platform::Target,
    question::{NONE, Question},
    recipe::FirstSite,
};
use crate::config::Setup;

const LOOPBACK: [&str; 2] = ["127.0.0.1", "::1"];

const FLAG: &str = "--behind";

const DOCKER: &str = "\
Which addresses does the proxy in front connect from? Only they may send X-Forwarded-* headers.
A proxy on the host comes from the `Gateway` address that `docker network inspect bridge` shows.
Write addresses or networks with commas between them, or none:";

const HELM: &str = "\
Which addresses does the proxy in front connect from? Only they may send X-Forwarded-* headers.
For an ingress controller, that is the network of its pods. Any pod there can forge these headers.
Write addresses or networks with commas between them, or none:";

/// Checks the flag, so that its mistake costs no answers.
pub(super) fn check(given: Option<&str>) -> Result<(), InitError> {
    given
        .and_then(mistake)
        .map_or(Ok(()), |mistake| Err(InitError::Mistake { flag: FLAG, mistake }))
}

/// The value of `listen.trusted_proxies`. `remote` is the target, if the gateway won't listen on
/// loopback there.
pub(super) fn trusted(
    draft: &mut Draft<'_>,
    remote: Option<Target>,
    may_ask: bool,
) -> Result<Vec<String>, InitError> {
    let mut answer = draft.arguments.behind.clone().unwrap_or_default();
    if let Some(target) = remote.filter(|_| answer.is_empty() && may_ask) {
        let text = if target == Target::Helm { HELM } else { DOCKER };
        // An empty line skips the question, because no network is a safe guess.
        let mistake = |answer: &str| mistake(answer).filter(|_| !answer.is_empty());
        answer = Question { text, flag: FLAG, grammar: grammar::any, example: "" }
            .answer_or("", None, draft.ask, mistake)?;
    }
    if answer.is_empty() {
        return Ok(unanswered(draft, is_on_loopback(draft, remote)));
    }
    let networks = networks(&answer);
    if !networks.is_empty() {
        note_duty(draft);
    }
    Ok(networks)
}

/// Says what a proxy on another machine still needs, if the file trusts these `networks`.
pub(super) fn note_other_machine(
    draft: &mut Draft<'_>,
    networks: &[String],
    remote: Option<Target>,
    is_production: bool,
) {
    let is_elsewhere = |network: &String| !network.split('/').next().is_some_and(is_local);
    if is_production {
        // The steps for production open the address with `LISTEN`.
        if draft.arguments.behind.is_none() && networks == LOOPBACK {
            draft.note(
                "the file trusts no load balancer on another machine, so behind one the API sees \
                 HTTP in place of HTTPS, and one address for all clients; `--behind ADDRESS` cures \
                 that, or write the address into `listen.trusted_proxies` \
                 (docs/operations/load-balancers.md)",
            );
        }
    } else if is_on_loopback(draft, remote) && networks.iter().any(is_elsewhere) {
        draft.note("for a proxy on another machine, write 0.0.0.0 in `listen.address`");
    }
}

fn is_on_loopback(draft: &Draft<'_>, remote: Option<Target>) -> bool {
    remote.is_none() && draft.arguments.addresses.listen.is_none_or(|it| it.ip().is_loopback())
}

/// The notes for a recipe that is added to a file, whose `listen` stays as it is.
pub(super) fn note_existing(draft: &mut Draft<'_>, has_proxies: bool) {
    if has_proxies {
        note_duty(draft);
    } else {
        note_untrusted(draft, "write that proxy's addresses");
    }
}

/// A local proxy may pass on what its clients send, so nothing that names a caller is trusted unasked.
fn unanswered(draft: &mut Draft<'_>, is_on_loopback: bool) -> Vec<String> {
    if is_on_loopback && naming_the_caller(draft).is_none() {
        return LOOPBACK.map(str::to_owned).into();
    }
    note_untrusted(draft, "name that proxy's addresses with `--behind`, or write them");
    Vec::new()
}

fn note_untrusted(draft: &mut Draft<'_>, remedy: &str) {
    draft.note(&format!(
        "the file trusts no proxy, so the gateway removes X-Forwarded-* headers, and an API behind a \
         TLS proxy sees HTTP, and one address for all clients; {remedy} into \
         `listen.trusted_proxies` (docs/reference/init-command.md)",
    ));
    note_duty(draft);
}

fn note_duty(draft: &mut Draft<'_>) {
    if let Some(headers) = naming_the_caller(draft) {
        draft.note(&format!(
            "trust only a proxy that sets or removes {headers} in each request, or a client can \
             choose its caller"
        ));
    }
}

/// The headers that decide who the caller is, and that only a trusted proxy can send.
fn naming_the_caller(draft: &Draft<'_>) -> Option<String> {
    // The service gets all of them, and can take the account or its tenant from any.
    if draft.verifier.as_ref().is_some_and(|it| it.kind == "forward_auth") {
        return Some("each forwarding header that your `forward_auth` service reads".to_owned());
    }
    let parts = draft.caller.split(',').map(str::trim);
    let mut names = parts.map(|part| Presence::split(part).1.trim());
    names.find(|name| name.parse().is_ok_and(|it| needs_trust(&it))).map(|it| format!("`{it}`"))
}

fn needs_trust(name: &HeaderName) -> bool {
    let arrives = |is_from_proxy| {
        let mut headers = HeaderMap::from_iter([(name.clone(), HeaderValue::from_static("1"))]);
        let scope = std::slice::from_ref(name);
        strip_forged(&mut headers, scope, &TrustedProxies::default(), is_from_proxy);
        !headers.is_empty()
    };
    arrives(true) && !arrives(false)
}

fn networks(answer: &str) -> Vec<String> {
    answer.split(',').filter(|_| answer != NONE).map(|it| it.trim().to_owned()).collect()
}

fn mistake(answer: &str) -> Option<String> {
    let proxies = &networks(answer);
    let site = FirstSite { proxies, ..FirstSite::embedded("/".as_ref()) };
    let text = Kind::Keys.recipe().text_in(site);
    match Setup::parse("", text.as_bytes(), &BTreeMap::new()) {
        Ok(setup) => {
            let mut networks = setup.listen.trusted_proxies.networks.iter();
            networks.any(|it| it.prefix_len() == 0).then(|| {
                "every client could then forge its address; name only your proxies".to_owned()
            })
        }
        Err(errors) => errors.first().map(|error| error.text().to_owned()),
    }
}
