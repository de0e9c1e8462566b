//! Splits Rust source into names and punctuation.

pub(crate) fn is_name(token: &str) -> bool {
    token.starts_with(is_in_name)
}

/// The tokens of `text`, without comments and without what is marked `#[cfg(test)]`.
pub(crate) fn outside_tests(text: &str) -> Vec<&str> {
    let (mut kept, mut all) = (Vec::new(), split(text));
    let marker = ["#", "[", "cfg", "(", "test", ")", "]"];
    while let Some(token) = all.next() {
        kept.push(token);
        if kept.ends_with(&marker) {
            skip_item(&mut all);
        }
    }
    kept
}

/// Skips an item, a statement or a field.
fn skip_item<'a>(tokens: impl Iterator<Item = &'a str>) {
    let (mut depth, mut has_body) = (0, false);
    for token in tokens {
        match token {
            "(" | "[" | "{" => depth += 1,
            ")" | "]" | "}" => depth -= 1,
            "fn" | "impl" => has_body = true,
            _ => {}
        }
        if depth <= 0 && (matches!(token, ";" | "}") || token == "," && !has_body) {
            return;
        }
    }
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

fn split(mut text: &str) -> impl Iterator<Item = &str> {
    let all = std::iter::from_fn(move || {
        text = text.trim_start();
        let (token, rest) = text.split_at(first_length(text)?);
        text = rest;
        Some(token)
    });
    all.filter(|token| !token.starts_with("//") && !token.starts_with("/*"))
}

/// The length of the first token. A comment or a literal is one token.
fn first_length(text: &str) -> Option<usize> {
    let through = |from: usize, end: &str| {
        text[from..].find(end).map_or(text.len(), |at| from + at + end.len())
    };
    let name = text.find(|c| !is_in_name(c)).unwrap_or(text.len());
    let quote = text.len() - text[name..].trim_start_matches('#').len();
    if matches!(&text[..name], "r" | "br") && text[quote..].starts_with('"') {
        return Some(through(quote + 1, &format!("\"{}", &text[name..quote])));
    }
    let mut chars = text.chars();
    Some(match (chars.next()?, chars.next(), chars.next()) {
        ('/', Some('/'), _) => through(2, "\n"),
        ('/', Some('*'), _) => through(2, "*/"),
        (':', Some(':'), _) => 2,
        ('\'', Some('\\'), _) => through(3, "'"),
        ('\'', _, Some('\'')) => through(1, "'"),
        ('\'', ..) => 1 + first_length(&text[1..])?,
        ('"', ..) => {
            let mut at = 1;
            while text.as_bytes()[at] != b'"' {
                at += if text.as_bytes()[at] == b'\\' { 2 } else { 1 };
            }
            at + 1
        }
        (first, ..) => name.max(first.len_utf8()),
    })
}
