//! Finds the word that a misspelled one stands for.

/// More characters are not compared.
const MAX_COMPARED: usize = 60;

/// What other programs call a setting, and its name here.
const SYNONYMS: [(&str, &str); 1] = [("ttl", "retention")];

/// The known word that was probably meant by `written`.
pub fn meant<'a>(written: &str, known: &[&'a str]) -> Option<&'a str> {
    let written: String = written.to_lowercase().chars().take(MAX_COMPARED).collect();
    if let Some((_, ours)) = SYNONYMS.iter().find(|(theirs, _)| *theirs == written)
        && known.contains(ours)
    {
        return Some(ours);
    }
    let length = written.chars().count();
    let allowed = (length / 3).clamp(1, 3);
    let is_near = |word: &&&str| word.chars().count().abs_diff(length) <= allowed;
    let near =
        known.iter().filter(is_near).map(|word| (strsim::osa_distance(&written, word), *word));
    near.filter(|(distance, _)| *distance <= allowed).min().map(|(_, word)| word)
}
