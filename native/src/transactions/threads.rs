//! Does two jobs at the same time.

use std::thread::{Builder, scope};

/// `second` runs in another thread. If none can be started, it runs after `first`.
pub fn both<A, B: Send>(first: impl FnOnce() -> A, second: impl Fn() -> B + Sync) -> (A, B) {
    scope(|scope| {
        let thread = Builder::new().spawn_scoped(scope, &second);
        let one = first();
        match thread.map(|it| it.join()) {
            Ok(Ok(other)) => (one, other),
            Ok(Err(panic)) => std::panic::resume_unwind(panic),
            Err(_) => (one, second()),
        }
    })
}
