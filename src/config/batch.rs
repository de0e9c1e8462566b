//! Recognises the path of a call that a client can also send in a batch, to another path.

/// The advice for such a `path`. A route can't refuse the batches, because most of them don't pay.
pub(crate) fn batch_advice(path: &str) -> Option<&'static str> {
    path.to_ascii_lowercase().contains("trpc").then_some(
        "tRPC sends a batch to a path like `/trpc/cart.note,order.pay`, which misses the route of \
         `order.pay` and can pay twice. Send each call that pays through `httpLink`, which makes no \
         batches (docs/reference/route-matching.md#trpc).",
    )
}
