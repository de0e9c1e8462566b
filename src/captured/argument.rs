//! Reads the file that an argument names. Keeps a request out of errors if it was written in its place.

use std::{fs, io, path::Path};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use oncegate_core::text;

/// Bytes of a file. The admin API accepts less.
pub(crate) const MAX_FILE: u64 = 1 << 20;

/// The options after which people paste a whole command or message.
const OPTIONS: [&str; 4] = ["--request", "--second-request", "--again", "--response"];

/// Reads the file that `option` names, or standard input for `-`.
pub(crate) fn file(option: &str, path: &Path) -> Result<Vec<u8>, String> {
    read(path, MAX_FILE).map(|bytes| text::to_utf8(&bytes).into_owned()).map_err(|wrong| {
        if path.exists() || is_plain(&path.to_string_lossy()) {
            return wrong;
        }
        format!(
            "{option} takes a file, and there is none of that name; save the curl command or the \
             message in one, or write `-` and paste it"
        )
    })
}

/// Reads a whole file. `-` is standard input.
pub(crate) fn read(file: &Path, max_bytes: u64) -> Result<Vec<u8>, String> {
    let read = match file.metadata() {
        _ if file == Path::new("-") => text::read_from(io::stdin(), max_bytes),
        Ok(metadata) if metadata.len() > max_bytes => Ok(None),
        // Its buffer then never has to grow.
        Ok(metadata) if metadata.is_file() => fs::read(file).map(Some),
        Ok(_) | Err(_) => text::read(file, max_bytes),
    };
    read.map_err(|error| format!("could not read {}: {error}", file.display()))?
        .ok_or_else(|| format!("{} is over {max_bytes} bytes", file.display()))
}

/// Removes what can be a part of a request from an error about the command line.
pub(crate) fn without_request(mut error: clap::Error) -> clap::Error {
    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    if !words.any(|word| OPTIONS.contains(&word.split('=').next().unwrap_or_default())) {
        return error;
    }
    // The words of a command without quotes are unknown arguments.
    let is_unknown = error.kind() == ErrorKind::UnknownArgument;
    let context = if is_unknown { ContextKind::InvalidArg } else { ContextKind::InvalidValue };
    if let Some(ContextValue::String(word)) = error.get(context)
        && (!is_plain(word) || is_unknown && !word.starts_with('-'))
    {
        error.insert(context, ContextValue::String("…".to_owned()));
        error.remove(ContextKind::Suggested);
    }
    error
}

/// Whether `word` has none of the characters that a command, a URL or a header needs.
fn is_plain(word: &str) -> bool {
    !word.contains(|it: char| it.is_whitespace() || "\"'(:=?@{".contains(it))
}
