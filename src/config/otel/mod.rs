//! Completes the section `tracing` with the standard variables of OpenTelemetry.
//!
//! Platforms often set them for all programs. So a wrong one causes a warning, and never an error.
//! Warnings don't quote a value, because it can be a secret.

#[cfg(test)]
mod tests;

use std::{env::VarError, path::PathBuf, time::Duration};

use http::{HeaderMap, HeaderName, HeaderValue, Uri, uri::Scheme};
use oncegate_core::{
    settings::{Environment, is_local},
    tls::{Files, IdentityFiles, Side, Version},
};
use percent_encoding::percent_decode_str;

use super::model::Tracing;
use crate::{
    gateway::proxy::Tls,
    telemetry::trace::{Export, Sampling, TRACES_PATH},
};

/// How spans are sent, by the file and the variables together.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Otlp {
    pub(crate) export: Export,
    /// Set exactly if the URL is `https`.
    pub(crate) tls: Option<Tls>,
    /// The values are marked as sensitive.
    pub(crate) headers: HeaderMap,
    pub(crate) compresses: bool,
}

struct Variables<'a> {
    environment: &'a dyn Environment,
    warnings: Vec<String>,
}

/// The name of a variable that is set, and its value.
type Variable = (String, String);

pub(super) const MAX_HEADERS: usize = 64;

/// Bytes of a header's value.
pub(super) const MAX_HEADER: usize = 8192;

/// Where collectors take OTLP over gRPC.
pub(super) const GRPC_PORT: u16 = 4317;

const DEFAULT_ENDPOINT: &str = "http://localhost:4318";

/// It also stands for 0, which means no limit.
const MAX_TIMEOUT: Duration = Duration::from_hours(1);

const OFF: &str = "the gateway sends no spans";

/// `None` for a header that describes the body or the connection.
pub(super) fn header_name(text: &str) -> Option<HeaderName> {
    const OWN: [&str; 5] =
        ["connection", "content-encoding", "content-length", "content-type", "transfer-encoding"];
    text.parse().ok().filter(|name: &HeaderName| !OWN.contains(&name.as_str()))
}

pub(super) fn header_value(text: &str) -> Option<HeaderValue> {
    let mut value = oncegate_core::header_value(text).ok().filter(|it| it.len() <= MAX_HEADER)?;
    value.set_sensitive(true);
    Some(value)
}

// === impl Tracing ===

impl Tracing {
    /// Returns `None` if no spans are to be sent, and the warnings about the variables.
    pub(crate) fn with_variables(
        &self,
        environment: &dyn Environment,
    ) -> (Option<Otlp>, Vec<String>) {
        let mut variables = Variables { environment, warnings: Vec::new() };
        (variables.complete(self), variables.warnings)
    }
}

// === impl Variables ===

impl Variables<'_> {
    fn complete(&mut self, file: &Tracing) -> Option<Otlp> {
        if self.is_disabled() {
            return None;
        }
        let url = self.url(file)?;
        let tls = if url.scheme() == Some(&Scheme::HTTPS) {
            Some(self.tls(file.tls.as_ref())?)
        } else if file.tls.is_some() {
            self.warnings.push(format!("tracing.tls needs an `https` endpoint; {OFF}"));
            return None;
        } else {
            None
        };
        self.check_protocol();
        let mut headers = self.headers();
        // The configuration has a warning of its own if the file alone is the cause.
        let is_reported = file.endpoint.is_some() && !file.headers.is_empty();
        headers.extend(file.headers.clone());
        if tls.is_none() && !headers.is_empty() && !is_reported && !url.host().is_some_and(is_local)
        {
            let text = "others on the network can read the headers for the collector; use `https`";
            self.warnings.push(text.to_owned());
        }
        let compression = self.otlp("COMPRESSION");
        let compresses = self.word(compression, &[("gzip", true), ("none", false)]);
        let defaults = Export::to(url.to_string());
        let export = Export {
            timeout: self.timeout().unwrap_or(defaults.timeout),
            attributes: self.attributes(),
            sampling: self.sampling().unwrap_or(defaults.sampling),
            ..defaults
        };
        Some(Otlp { export, tls, headers, compresses: compresses == Some(true) })
    }

    fn is_disabled(&mut self) -> bool {
        let (sdk, exporter) = (self.get("OTEL_SDK_DISABLED"), self.get("OTEL_TRACES_EXPORTER"));
        let has_otlp =
            |list: &str| list.split(',').any(|it| it.trim().eq_ignore_ascii_case("otlp"));
        let exporter = exporter.filter(|(_, list)| !has_otlp(list));
        self.word(sdk, &[("true", true), ("false", false)]) == Some(true)
            || self.word(exporter, &[("none", true), ("otlp", false)]) == Some(true)
    }

    /// An invalid endpoint has no fallback, because the headers are meant for that collector only.
    fn url(&mut self, file: &Tracing) -> Option<Uri> {
        let below = |base: &str| format!("{}{TRACES_PATH}", base.trim_end_matches('/'));
        let (name, url) = match (&file.endpoint, self.otlp("ENDPOINT")) {
            (Some(url), _) => {
                let url = url.to_string();
                let base = url.trim_suffix(TRACES_PATH);
                ("tracing.otlp_endpoint".to_owned(), below(base))
            }
            (None, Some((name, url))) if name.contains("TRACES") => (name, url),
            (None, Some((name, base))) => (name, below(&base)),
            (None, None) => return below(DEFAULT_ENDPOINT).parse().ok(),
        };
        let Some(url) = url.parse::<Uri>().ok().filter(is_collector) else {
            let right = "write one like `https://collector:4318`, without a user or a query";
            self.warnings.push(format!("{name} is not a valid URL, so {OFF}; {right}"));
            return None;
        };
        if file.endpoint.is_none() && url.port_u16() == Some(GRPC_PORT) {
            let right = "write the port for HTTP, usually 4318";
            self.warnings.push(format!("{name} has the usual port for gRPC; {right}"));
        }
        Some(url)
    }

    fn tls(&mut self, file: Option<&Tls>) -> Option<Tls> {
        let mut tls = file.cloned().unwrap_or_else(|| {
            let section = "tracing.tls".into();
            let files = Files { section, side: Side::Client, ca: None, identity: None };
            Tls { files, server_name: None, min_version: Version::default() }
        });
        let [ca, certificate, private_key] = ["CERTIFICATE", "CLIENT_CERTIFICATE", "CLIENT_KEY"]
            .map(|option| self.otlp(option).map(|(_, path)| PathBuf::from(path)));
        tls.files.ca = tls.files.ca.or(ca);
        match (&tls.files.identity, certificate, private_key) {
            (Some(_), ..) | (None, None, None) => {}
            (None, Some(certificate), Some(private_key)) => {
                tls.files.identity = Some(IdentityFiles { certificate, private_key });
            }
            (None, ..) => {
                self.warnings.push(format!(
                    "only one of OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE and \
                     OTEL_EXPORTER_OTLP_CLIENT_KEY is set, so {OFF}; set both"
                ));
                return None;
            }
        }
        Some(tls)
    }

    fn check_protocol(&mut self) {
        let protocol = self.otlp("PROTOCOL");
        if let Some((name, _)) = protocol.filter(|it| !it.1.eq_ignore_ascii_case("http/protobuf")) {
            let right = "the gateway supports neither gRPC nor JSON, and sends `http/protobuf`; use \
                         the collector's port for HTTP, usually 4318";
            self.ignore(&name, right);
        }
    }

    fn headers(&mut self) -> HeaderMap {
        let Some((name, list)) = self.otlp("HEADERS") else { return HeaderMap::new() };
        let mut headers = HeaderMap::new();
        for (pair, number) in pairs(&list).take(MAX_HEADERS).zip(1..) {
            match pair.and_then(|(name, value)| header_name(name).zip(header_value(&value))) {
                Some((name, value)) => drop(headers.insert(name, value)),
                None => self.warnings.push(format!(
                    "entry {number} of {name} is not a valid header; write `name=value,name=value`"
                )),
            }
        }
        headers
    }

    fn timeout(&mut self) -> Option<Duration> {
        let (name, text) = self.otlp("TIMEOUT")?;
        let Ok(millis) = text.parse() else {
            self.ignore(&name, "write a number of milliseconds, like `10000`");
            return None;
        };
        Some(if millis == 0 { MAX_TIMEOUT } else { Duration::from_millis(millis).min(MAX_TIMEOUT) })
    }

    fn attributes(&mut self) -> Vec<(String, String)> {
        let mut attributes = Vec::new();
        if let Some((name, list)) = self.get("OTEL_RESOURCE_ATTRIBUTES") {
            let read = pairs(&list).map(|pair| pair.map(|(key, value)| (key.to_owned(), value)));
            match read.collect() {
                Some(all) => attributes = all,
                None => self.ignore(&name, "write `key=value,key=value`"),
            }
        }
        let service = self.get("OTEL_SERVICE_NAME");
        attributes.extend(service.map(|(_, service)| ("service.name".to_owned(), service)));
        attributes
    }

    fn sampling(&mut self) -> Option<Sampling> {
        let samplers = [
            ("always_on", (false, Some(1.0))),
            ("always_off", (false, Some(0.0))),
            ("traceidratio", (false, None)),
            ("parentbased_always_on", (true, Some(1.0))),
            ("parentbased_always_off", (true, Some(0.0))),
            ("parentbased_traceidratio", (true, None)),
        ];
        let sampler = self.get("OTEL_TRACES_SAMPLER");
        let (follows_caller, ratio) = self.word(sampler, &samplers)?;
        Some(Sampling { follows_caller, ratio: ratio.or_else(|| self.ratio()).unwrap_or(1.0) })
    }

    fn ratio(&mut self) -> Option<f64> {
        let (name, text) = self.get("OTEL_TRACES_SAMPLER_ARG")?;
        let ratio = text.parse::<f64>().ok().filter(|ratio| (0.0..=1.0).contains(ratio));
        if ratio.is_none() {
            self.ignore(&name, "write a number from 0 to 1, like `0.25`");
        }
        ratio
    }

    fn word<T: Copy>(&mut self, variable: Option<Variable>, meanings: &[(&str, T)]) -> Option<T> {
        let (name, text) = variable?;
        let found = meanings.iter().find(|(word, _)| word.eq_ignore_ascii_case(&text));
        if found.is_none() {
            let words: Vec<_> = meanings.iter().map(|(word, _)| *word).collect();
            self.ignore(&name, &format!("write {}", oncegate_core::settings::one_of(&words, "or")));
        }
        found.map(|(_, meaning)| *meaning)
    }

    /// An option of the exporter. The variable for traces wins over the one for all signals.
    fn otlp(&self, option: &str) -> Option<Variable> {
        self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{option}"))
            .or_else(|| self.get(&format!("OTEL_EXPORTER_OTLP_{option}")))
    }

    /// An empty variable counts as not set. Invalid UTF-8 becomes a value that fits nothing.
    fn get(&self, name: &str) -> Option<Variable> {
        let value = match self.environment.variable(name) {
            Ok(value) => value.trim().to_owned(),
            Err(VarError::NotPresent) => return None,
            Err(VarError::NotUnicode(_)) => char::REPLACEMENT_CHARACTER.to_string(),
        };
        (!value.is_empty()).then(|| (name.to_owned(), value))
    }

    fn ignore(&mut self, name: &str, right: &str) {
        self.warnings.push(format!("ignoring {name}; {right}"));
    }
}

fn is_collector(url: &Uri) -> bool {
    let Some(authority) = url.authority() else { return false };
    // `Uri` takes an invalid port for none, and a user for a part of the authority.
    let is_server = authority.port_u16().is_some() || authority.as_str() == authority.host();
    matches!(url.scheme_str(), Some("http" | "https"))
        && is_server
        && !authority.host().is_empty()
        && !authority.as_str().contains('@')
        && url.query().is_none()
}

/// Reads `key=value,key=value`, with percent-encoded values. A malformed entry is `None`.
fn pairs(list: &str) -> impl Iterator<Item = Option<(&str, String)>> {
    list.split(',').filter(|entry| !entry.trim().is_empty()).map(|entry| {
        let (key, value) = entry.split_once('=').filter(|(key, _)| !key.trim().is_empty())?;
        Some((key.trim(), percent_decode_str(value.trim()).decode_utf8().ok()?.into_owned()))
    })
}
