//! Tests real gateways with real PostgreSQL, Redis and etcd. The upstream counts executions.

/// Makes one test for each store from each function that takes a [`support::Kind`].
macro_rules! on_each_store {
    ($($test:ident),+ $(,)?) => {
        $(on_each_store!($test: postgres Postgres, redis Redis, etcd Etcd);)+
    };
    ($test:ident: $($name:ident $kind:ident),+) => {
        mod $test {
            $(on_store!($test, $name $kind);)+
        }
    };
}

/// Does the same for a feature whose code is above the drivers. `.ci/run` runs it on the first
/// store, and only `.ci/run full` runs the tests in the module `also_on`.
macro_rules! on_one_store {
    ($test:ident: $first:ident $first_kind:ident, $($name:ident $kind:ident),+) => {
        mod $test {
            on_store!($test, $first $first_kind);

            mod also_on {
                $(on_store!(super::$test, $name $kind);)+
            }
        }
    };
}

macro_rules! on_store {
    ($($test:ident)::+, $name:ident $kind:ident) => {
        #[tokio::test]
        async fn $name() {
            Box::pin(super::$($test)::+(crate::support::Kind::$kind)).await;
        }
    };
}

mod support;

mod chaos;
mod encryption;
mod failovers;
mod failures;
mod features;
mod jwt_and_receipts;
mod keyless;
mod layer;
mod lookups;
mod loss;
mod managed;
mod names;
mod operators;
mod outcomes;
mod refusals;
mod rotation;
mod spellings;
mod stalls;
mod strays;
mod write_back;
