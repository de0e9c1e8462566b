//! Describes sets of paths, and finds those that a request belongs to.

mod template;
#[cfg(test)]
mod tests;
mod tree;

pub use self::{
    template::{PathMistake, PathPattern, Segment},
    tree::PathTree,
};
