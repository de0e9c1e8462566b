//! Suggests `forwarded_headers: keep` for a gateway behind a proxy.

use oncegate_core::settings::{Warnings, source::Source, tree::Node, visible};

use crate::config::model::Config;

/// The most upstreams that the suggestion names.
const MAX_NAMED: usize = 5;

/// `None` if the file trusts no proxy, or each upstream has chosen.
pub(super) fn suggestion(config: &Config, tree: &Node, source: &Source) -> Option<String> {
    // A TCP load balancer adds no header, so the gateway is the only hop that the API can count.
    if config.listen.trusted_proxies.networks.is_empty() || config.listen.proxy_protocol {
        return None;
    }
    let file = Warnings::new(tree, source);
    let all = config.upstreams.iter().map(|upstream| &*upstream.name);
    let mut silent = all.filter(|name| file.is_default(&["upstreams", name, "forwarded_headers"]));
    let named: Vec<_> =
        silent.by_ref().take(MAX_NAMED).map(|it| format!("`upstreams.{}`", visible(it))).collect();
    let more = if silent.next().is_some() { " and others" } else { "" };
    (!named.is_empty()).then(|| {
        format!(
            "the gateway appends to your proxy's X-Forwarded-* headers, so the API sees values like \
             `https, http`. To pass them on unchanged, write `forwarded_headers: keep` into {}{more}. \
             If the API counts the gateway as a hop, lower its count first, or a client could forge \
             its address. To change nothing, write `forwarded_headers: true`.",
            named.join(", ")
        )
    })
}
