//! Rows in a table of PostgreSQL, changed by one function.
