use std::collections::HashMap;
use std::sync::RwLock;

#[derive(Default)]
pub struct Registry {
    // An `RwLock` is like a `Mutex` with two kinds of guards. Many threads can `read` at the same
    // time, but `write` waits until no other guard exists.
    ids: RwLock<HashMap<String, usize>>,
}

impl Registry {
    pub fn id(&self, name: &str) -> usize {
        let known = self.ids.read().unwrap();
        if let Some(id) = known.get(name) {
            return *id;
        }
        drop(known);

        // Another thread may have inserted the name by now.
        let mut ids = self.ids.write().unwrap();
        let next = ids.len();
        *ids.entry(name.to_owned()).or_insert(next)
    }
}
