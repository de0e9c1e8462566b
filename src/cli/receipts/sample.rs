//! Reads a request from a text file, and makes copies of it with receipts.

use bytes::Bytes;
use http::{Method, Request, Uri, header};
use oncegate_core::domain::Receipt;

/// Becomes another text for each receipt, for APIs that refuse an order twice.
const UNIQUE: &str = "{unique}";

/// Hides its headers, which can be credentials.
pub(super) struct Sample {
    /// Without a slash at its end.
    server: String,
    text: String,
}

// === impl Sample ===

impl Sample {
    pub(super) fn read(server: &Uri, text: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(text).map_err(|_| "the text is not UTF-8; save it as UTF-8")?;
        let server = server.to_string().trim_end_matches('/').to_owned();
        // Lines can also end with a carriage return alone.
        let text = if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") };
        let sample = Self { server, text };
        sample.with(&"0".repeat(64)).map(|_| sample)
    }

    pub(super) fn server(&self) -> &str {
        &self.server
    }

    /// `receipt` has 64 hex digits.
    pub(super) fn with(&self, receipt: &str) -> Result<Request<Bytes>, String> {
        let unique = &receipt[..16];
        let text = self.text.replace(UNIQUE, unique);
        let mut lines = (1..).zip(text.split_inclusive('\n'));
        let is_comment = |line: &str| line.trim_start().starts_with('#');
        let first = lines.find(|(_, line)| !line.trim().is_empty() && !is_comment(line));
        let (number, first) = first.unwrap_or((1, ""));
        let mut request = self.request_line(first).ok_or_else(|| {
            format!("line {number}: write a method and a path first, like `POST /v1/charges`")
        })?;
        let head = lines.by_ref().take_while(|(_, line)| !line.trim().is_empty());
        for (number, line) in head.filter(|(_, line)| !is_comment(line)) {
            let header = line.split_once(':').and_then(|(name, value)| {
                Some((name.trim().parse::<header::HeaderName>().ok()?, value.trim().parse().ok()?))
            });
            let (name, value) = header.ok_or_else(|| {
                format!("line {number}: write a header as `Name: value`, and an empty line before the body")
            })?;
            request.headers_mut().append(name, value);
        }
        // Editors end a file with a line break, which would become a part of a form's last value.
        let body: String = lines.map(|(_, line)| line).collect();
        *request.body_mut() = body.trim_end_matches(['\r', '\n']).to_owned().into();
        let headers = request.headers_mut();
        for name in [header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::EXPECT] {
            headers.remove(name);
        }
        let value = |text: &str| text.parse().map_err(|_| "the receipt is no header".to_owned());
        // An API that knows the key would replay by that.
        if let Some(key) = headers.get_mut("idempotency-key") {
            *key = value(unique)?;
        }
        headers.insert(Receipt::HEADER, value(receipt)?);
        Ok(request)
    }

    /// A URL in the line only gives its path, so that no request goes to another server.
    fn request_line(&self, line: &str) -> Option<Request<Bytes>> {
        let mut words = line.split_whitespace();
        let method: Method = words.next()?.to_ascii_uppercase().parse().ok()?;
        let target: Uri = words.next()?.parse().ok()?;
        let path = target.path_and_query().filter(|it| it.as_str().starts_with('/'))?;
        Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.server))
            .body(Bytes::new())
            .ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Request<Bytes>, String> {
        Sample::read(&Uri::from_static("http://127.0.0.1:9/api/"), text.as_bytes())?
            .with(&"ab".repeat(32))
    }

    #[test]
    fn a_request_is_read_as_editors_and_tools_save_it() {
        let plain = "POST /pay HTTP/1.1\nX-Api-Key: shop\nContent-Length: 1\n\norder={unique}\n";
        let with_url =
            format!("\n### Pay\n{}", plain.replace("/pay HTTP/1.1", "https://live.test/pay"));
        let endings = ["\n", "\r\n", "\r", " \n"].map(|end| plain.replace('\n', end));
        for text in endings.iter().chain([&with_url]) {
            let request = read(text).unwrap();
            assert_eq!(request.uri(), "http://127.0.0.1:9/api/pay");
            assert_eq!(request.headers().len(), 2);
            assert_eq!(request.body().trim_ascii(), b"order=abababababababab");
        }
        assert!(read("").unwrap_err().starts_with("line 1: write a method"));
        let wrong = read("POST /pay\n{\"secret\": 1}").unwrap_err();
        assert!(
            wrong.starts_with("line 2: write a header") && !wrong.contains("secret"),
            "{wrong}"
        );
    }
}
