//! The files that `init` writes, and the recipes.

mod answers;
mod cures;
pub(crate) mod files;
mod mistakes;
mod openapi;
mod outdated_recipes;
mod proxy;
mod recipes;
mod shadow;
