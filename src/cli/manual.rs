//! Makes the manual page and the completion scripts from the definition of the command line.

use std::io::{self, Write};

use clap::{Command, CommandFactory};
use clap_complete::{Shell, generate};
use clap_mangen::Man;

use super::arguments::Arguments;

pub(super) fn completions(shell: Shell) -> String {
    let mut script = Vec::new();
    generate(shell, &mut Arguments::command(), "oncegate", &mut script);
    String::from_utf8_lossy_owned(script)
}

/// One page with all commands, in the format of `man`.
pub(super) fn page() -> String {
    let command = Arguments::command().disable_help_subcommand(true).disable_help_flag(true);
    let mut command = command.disable_version_flag(true);
    command.build();
    let mut page = Vec::new();
    // A vector takes everything.
    write_page(&command, &mut page).ok();
    String::from_utf8_lossy_owned(page)
}

fn write_page(command: &Command, page: &mut Vec<u8>) -> io::Result<()> {
    let manual = Man::new(command.clone());
    manual.render_title(page)?;
    manual.render_name_section(page)?;
    manual.render_synopsis_section(page)?;
    writeln!(page, ".SH COMMANDS")?;
    write_commands(command, page)
}

fn write_commands(parent: &Command, page: &mut Vec<u8>) -> io::Result<()> {
    for command in parent.get_subcommands().filter(|command| !command.is_hide_set()) {
        let name = command.get_bin_name().unwrap_or_else(|| command.get_name());
        writeln!(page, ".SS \"{name}\"")?;
        let manual = Man::new(command.clone());
        let mut text = Vec::new();
        manual.render_description_section(&mut text)?;
        if !command.has_subcommands() {
            writeln!(text, ".PP")?;
            manual.render_synopsis_section(&mut text)?;
            manual.render_options_section(&mut text)?;
        }
        // All of this belongs to the section of the command.
        let lines = text.split_inclusive(|&byte| byte == b'\n');
        lines.filter(|line| !line.starts_with(b".SH")).for_each(|line| page.extend(line));
        write_commands(command, page)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_page_has_a_section_for_each_command() {
        let page = page();
        for command in ["oncegate serve", "oncegate keys", "oncegate keys resolve", "oncegate man"]
        {
            assert!(page.contains(&format!(".SS \"{command}\"\n")), "{command}: {page}");
        }
    }

    #[test]
    fn each_shell_gets_a_script_with_all_commands() {
        for shell in [Shell::Bash, Shell::Fish, Shell::Zsh] {
            let script = completions(shell);
            assert!(script.contains("serve") && script.contains("doctor"), "{shell}: {script}");
        }
    }
}
