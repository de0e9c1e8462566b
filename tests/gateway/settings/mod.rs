//! Which files start a gateway, what they mean, and how they change while it runs.

mod dangers;
mod defaults;
mod floods;
mod invisible;
mod key_rules;
mod modes;
mod reload;
mod secret_files;
mod switch;
mod trial;
