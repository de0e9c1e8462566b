//! The SQL that creates the schema. A gateway never runs it: its role may not.

/// The version that this build needs.
pub const SCHEMA_VERSION: i32 = 1;

/// The steps, each from the version of its index to the next.
const STEPS: [&str; SCHEMA_VERSION as usize] = [include_str!("schema-1.sql")];

/// The SQL from the version `from` to [`SCHEMA_VERSION`]. `None` if this build does not know `from`.
pub fn schema(from: usize) -> Option<String> {
    STEPS.get(from..).map(<[_]>::concat)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_step_leads_to_the_version_that_is_needed() {
        let all = schema(0).unwrap();
        assert!(
            all.contains(&format!(
                "INSERT INTO oncegate.store (version) VALUES ({SCHEMA_VERSION})"
            ))
        );
        assert_eq!(schema(STEPS.len()).as_deref(), Some(""));
        assert_eq!(schema(STEPS.len() + 1), None);
    }
}
