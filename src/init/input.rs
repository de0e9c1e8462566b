//! Reads the lines of a dialogue.

use std::cell::Cell;

use super::error::InitError;

/// Shows a text and returns a line, or `None` without a terminal and at the end of the input.
pub(super) type Terminal<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) struct Input<'a> {
    terminal: Terminal<'a>,
    /// Whether the terminal has a line that was not read yet.
    has_line: &'a dyn Fn() -> bool,
    has_asked: Cell<bool>,
    has_ended: Cell<bool>,
}

// === impl Input ===

impl<'a> Input<'a> {
    pub(super) fn new(terminal: Terminal<'a>, has_line: &'a dyn Fn() -> bool) -> Self {
        Self { terminal, has_line, has_asked: Cell::new(false), has_ended: Cell::new(false) }
    }

    /// Whether a line was read. A command line that has all answers must not wait for more.
    pub(super) fn has_asked(&self) -> bool {
        self.has_asked.get()
    }

    /// After the end of the input, no further question is shown.
    pub(super) fn line(&self, text: &str) -> Option<String> {
        if self.has_ended.get() {
            return None;
        }
        let line = (self.terminal)(text);
        if line.is_some() {
            self.has_asked.set(true);
        } else {
            self.has_ended.set(true);
        }
        line
    }

    /// Returns the remark for asking again. Fails if a line is waiting, because it is meant for another
    /// question: a `none` for the order must not become the caller.
    pub(super) fn refuse(&self, flag: &'static str, mistake: &str) -> Result<String, InitError> {
        if (self.has_line)() {
            let mistake = format!("{mistake}\nno file was written, because more lines are waiting");
            return Err(InitError::Mistake { flag, mistake });
        }
        Ok(format!("{mistake}\n"))
    }
}
