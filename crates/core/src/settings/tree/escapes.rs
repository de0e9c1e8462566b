//! Rewrites the escapes with which JSON writers spell an emoji. The YAML parser refuses them.

/// Replaces each pair like `\ud83d\ude00` with its character. `mends` also replaces half a pair.
pub fn join_surrogates(mut rest: &str, mends: bool) -> String {
    const LENGTH: usize = r"\u0000".len();
    let surrogate = |text: &str| {
        let unit = u16::from_str_radix(text.strip_prefix(r"\u")?.get(..4)?, 16).ok()?;
        (0xd800..0xe000).contains(&unit).then_some(unit)
    };
    let mut joined = String::with_capacity(rest.len());
    while let Some(at) = rest.find('\\') {
        let (before, escape) = rest.split_at(at);
        joined.push_str(before);
        let pair = surrogate(escape).and_then(|high| Some([high, surrogate(&escape[LENGTH..])?]));
        let length = if let Some(Ok(character)) = pair.and_then(|it| char::decode_utf16(it).next())
        {
            joined.push(character);
            2 * LENGTH
        } else if mends && surrogate(escape).is_some() {
            joined.push(char::REPLACEMENT_CHARACTER);
            LENGTH
        } else {
            let length = if escape.starts_with(r"\\") { 2 } else { 1 };
            joined.push_str(&escape[..length]);
            length
        };
        rest = &escape[length..];
    }
    joined + rest
}
