//! Reads a request from a text file, and makes copies of it with receipts.

use bytes::Bytes;
use http::{Method, Request, Uri, header};
use oncegate_core::domain::Receipt;

use super::http_file;

const MAX_HEADERS: usize = 1000;

/// Becomes another text for each receipt, for APIs that refuse an order twice.
const UNIQUE: &str = "{unique}";

/// Hides its headers, which can be credentials.
pub(super) struct Sample {
    /// Without a slash at its end.
    server: String,
    text: String,
}

/// Returns the end of a receipt, because all drills and holds have the same beginning.
pub(super) fn unique(receipt: &str) -> &str {
    &receipt[48..]
}

// === impl Sample ===

impl Sample {
    pub(super) fn read(server: &Uri, text: &[u8]) -> Result<Self, String> {
        let text = str::from_utf8(text).map_err(|_| "the text is not UTF-8; save it as UTF-8")?;
        let server = server.to_string().trim_end_matches('/').to_owned();
        // Lines can also end with a carriage return alone.
        let text = if text.contains('\n') { text.to_owned() } else { text.replace('\r', "\n") };
        let sample = Self { server, text };
        sample.with(&"0".repeat(64), "0").map(|_| sample)
    }

    pub(super) fn server(&self) -> &str {
        &self.server
    }

    pub(super) fn has_unique(&self) -> bool {
        self.text.contains(UNIQUE)
    }

    /// `receipt` has 64 hex digits. `order` replaces `{unique}`.
    pub(super) fn with(&self, receipt: &str, order: &str) -> Result<Request<Bytes>, String> {
        let (head, body) = http_file::split(&self.text)?;
        let mut lines =
            head.into_iter().map(|(number, line)| (number, line.replace(UNIQUE, order))).peekable();
        let (number, first) = lines.next().unwrap_or((1, String::new()));
        let (method, url) = first.split_once([' ', '\t']).unwrap_or_default();
        let url_part = |number: usize, text: &str| {
            http_file::url_part(text).map_err(|wrong| format!("line {number}: {wrong}"))
        };
        let mut url = url_part(number, url)?;
        while let Some((number, line)) = lines.next_if(|(_, it)| it.starts_with(['?', '&', '/'])) {
            url.push_str(&url_part(number, &line)?);
        }
        let mut request = self.request_line(method, &url).ok_or_else(|| {
            format!("line {number}: write a method and a path first, like `POST /v1/charges`")
        })?;
        for (number, line) in lines {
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
        let text = |name: header::HeaderName| {
            request.headers().get(name).and_then(|it| it.to_str().ok()).unwrap_or_default()
        };
        let length = text(header::CONTENT_LENGTH).parse().ok();
        let body = http_file::body(&body, text(header::CONTENT_TYPE), length)?;
        *request.body_mut() = body.replace(UNIQUE, order).into();
        let headers = request.headers_mut();
        for name in [header::CONTENT_LENGTH, header::TRANSFER_ENCODING, header::EXPECT] {
            headers.remove(name);
        }
        let value = |text: &str| text.parse().map_err(|_| "the receipt is no header".to_owned());
        // An API that knows the key would replay by that.
        if let Some(key) = headers.get_mut("idempotency-key") {
            *key = value(unique(receipt))?;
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
            .with(&"ab".repeat(32), "abababababababab")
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
