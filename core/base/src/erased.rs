//! A value whose type is hidden while it passes through code that does not look at it.
//!
//! A generic function that starts a task or a thread is compiled once for each caller, and with it
//! tokio's task, its timer and its channel: some ten kilobytes each time. Calls that are not made
//! for each record hide their types at the door, and what is behind the door exists once.

use std::any::Any;

pub struct Erased(Box<dyn Any + Send>);

impl Erased {
    pub fn new<T: Send + 'static>(value: T) -> Erased {
        Erased(Box::new(value))
    }
    /// The value again. `T` is what `new` was given, in the same function.
    pub fn take<T: 'static>(self) -> T {
        *self.0.downcast().expect("a value comes back as the type that it had")
    }
}
