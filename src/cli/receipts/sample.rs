//! Reads a request from a text file, and makes copies of it with receipts.

use bytes::Bytes;
use http::{Method, Request, Uri, header};
use oncegate_core::domain::Receipt;

use super::http_file::{self, is_comment};

const MAX_HEADERS: usize = 1000;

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
        sample.with(&"0".repeat(64), None).map(|_| sample)
    }

    pub(super) fn server(&self) -> &str {
        &self.server
    }

    pub(super) fn has_unique(&self) -> bool {
        self.text.contains(UNIQUE)
    }

    /// `receipt` has 64 hex digits. `prepared` replaces `{unique}`.
    pub(super) fn with(
        &self,
        receipt: &str,
        prepared: Option<&str>,
    ) -> Result<Request<Bytes>, String> {
        // All drills have the same beginning.
        let unique = &receipt[48..];
        let mut lines = http_file::request(&self.text)?
            .into_iter()
            .map(|(number, line)| (number, line.replace(UNIQUE, prepared.unwrap_or(unique))))
            .peekable();
        let (number, first) = lines.next().unwrap_or((1, String::new()));
        let (method, url) = first.trim().split_once([' ', '\t']).unwrap_or_default();
        let mut url = http_file::url_part(url);
        let continues = |line: &str| line.trim_start().starts_with(['?', '&', '/', '#']);
        while let Some((_, line)) = lines.next_if(|(_, line)| continues(line)) {
            if !is_comment(&line) {
                url.push_str(&http_file::url_part(&line));
            }
        }
        let mut request = self.request_line(method, &url).ok_or_else(|| {
            format!("line {number}: write a method and a path first, like `POST /v1/charges`")
        })?;
        let head = lines.by_ref().take_while(|(_, line)| !line.trim().is_empty());
        for (number, line) in head.filter(|(_, line)| !is_comment(line)) {
            if request.headers().len() == MAX_HEADERS {
                return Err(format!(
                    "line {number}: a request can have at most {MAX_HEADERS} headers"
                ));
            }
            let header = line.split_once(':').and_then(|(name, value)| {
                Some((name.trim().parse::<header::HeaderName>().ok()?, value.trim().parse().ok()?))
            });
            let (name, value) = header.ok_or_else(|| {
                format!("line {number}: write a header as `Name: value`, and an empty line before the body")
            })?;
            request.headers_mut().append(name, value);
        }
        let content_type = request.headers().get(header::CONTENT_TYPE);
        let content_type = content_type.map(header::HeaderValue::as_bytes).unwrap_or_default();
        let body = http_file::body(lines.map(|(_, line)| line), content_type);
        *request.body_mut() = body.into();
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
    fn request_line(&self, method: &str, url: &str) -> Option<Request<Bytes>> {
        let method: Method = method.to_ascii_uppercase().parse().ok()?;
        let target: Uri = url.parse().ok()?;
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
            .with(&"ab".repeat(32), None)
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
