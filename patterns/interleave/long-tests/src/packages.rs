//! What `cargo metadata` says of some crates, and which of them are copied.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::Context as _;
use serde_json::Value;

use crate::copy;

/// Crates that wait by system calls of their own, and what stands for them.
pub(crate) const MODELS: [(&str, &str); 2] =
    [("parking_lot", "shuttle-parking_lot"), ("tokio", "shuttle-tokio")];

/// Its tests of types do not compile with other atomics, so these stand for it.
pub(crate) const ATOMICS: &str = "portable-atomic";

/// Whether something stands for it.
fn has_model(package: &Value) -> bool {
    let name = text(package, "name");
    name == ATOMICS || MODELS.iter().any(|model| model.0 == name) || is_old_channel(package)
}

/// It begins with atomics that are all zero, which the explorer's cannot be.
pub(crate) fn is_old_channel(package: &Value) -> bool {
    text(package, "name") == "crossbeam-channel" && text(package, "version").starts_with("0.3.")
}

/// Nobody waits there, and what they keep in a `static` would outlive a run.
const LEFT: [&str; 11] = [
    "ahash",
    "crossbeam-epoch",
    "libc",
    "log",
    "memchr",
    "num_cpus",
    "once_cell",
    "rand",
    "tracing",
    "tracing-core",
    "zerocopy",
];

/// All have the name of their folder, `flume-0.12.0`.
pub(crate) type Name = String;

#[derive(Debug)]
pub(crate) struct Packages {
    pub(crate) about: BTreeMap<Name, Value>,
    /// What cargo has chosen for each.
    pub(crate) needs: BTreeMap<Name, Vec<Need>>,
    pub(crate) root: Name,
}

#[derive(Debug)]
pub(crate) struct Need {
    /// The line of the manifest that wants it.
    pub(crate) line: Value,
    pub(crate) chosen: Name,
}

pub(crate) fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key].as_str().unwrap_or_default()
}

pub(crate) fn list<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key].as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn is(target: &Value, kinds: &[&str]) -> bool {
    list(target, "kind").iter().any(|it| kinds.contains(&it.as_str().unwrap_or_default()))
}

/// By which name a manifest calls it.
pub(crate) fn key(line: &Value) -> &str {
    line["rename"].as_str().unwrap_or(text(line, "name"))
}

impl Packages {
    pub(crate) fn new(metadata: &Value) -> anyhow::Result<Self> {
        let name = |it: &Value| format!("{}-{}", text(it, "name"), text(it, "version"));
        let about: BTreeMap<&str, &Value> =
            list(metadata, "packages").iter().map(|it| (text(it, "id"), it)).collect();
        let root = about.get(text(&metadata["resolve"], "root")).context("cargo names no root")?;
        let mut needs = BTreeMap::new();
        for node in list(&metadata["resolve"], "nodes") {
            let package = about[text(node, "id")];
            let chosen = |line: &Value| {
                let is_meant = |need: &&Value| {
                    let is_renamed = !line["rename"].is_null();
                    text(about[text(need, "pkg")], "name") == text(line, "name")
                        && (!is_renamed || text(need, "name") == key(line).replace('-', "_"))
                        && list(need, "dep_kinds")
                            .iter()
                            .any(|it| it["kind"] == line["kind"] && it["target"] == line["target"])
                };
                let need = list(node, "deps").iter().find(is_meant)?;
                Some(Need { line: line.clone(), chosen: name(about[text(need, "pkg")]) })
            };
            let lines = list(package, "dependencies").iter().filter(|it| text(it, "kind") != "dev");
            needs.insert(name(package), lines.filter_map(chosen).collect());
        }
        let root = name(root);
        Ok(Self {
            about: about.into_values().map(|it| (name(it), it.clone())).collect(),
            needs,
            root,
        })
    }

    /// What runs in it, and not in its build.
    pub(crate) fn parts<'a>(&'a self, package: &str) -> impl Iterator<Item = &'a Name> {
        let parts = self.needs[package].iter().filter(|it| it.line["kind"].is_null());
        parts.map(|it| &it.chosen).filter(|it| {
            !list(&self.about[*it], "targets").iter().any(|target| is(target, &["proc-macro"]))
        })
    }

    /// What was asked for.
    pub(crate) fn wanted(&self) -> Vec<Name> {
        let ours = |it: &&Name| {
            let name = text(&self.about[*it], "name");
            name != "interleave-checker" && !MODELS.iter().any(|model| model.1 == name)
        };
        self.parts(&self.root).filter(ours).cloned().collect()
    }

    pub(crate) fn folder(&self, package: &str) -> &Path {
        Path::new(text(&self.about[package], "manifest_path")).parent().unwrap_or(Path::new(""))
    }

    /// What was asked for, what of it meets threads, and all between. `real` stays as it was published.
    pub(crate) fn to_copy(&self, real: &BTreeMap<Name, String>) -> BTreeSet<Name> {
        let mut seen = BTreeMap::new();
        for package in self.wanted() {
            self.look(&package, real, &mut seen);
            seen.insert(package, true);
        }
        seen.into_iter().filter_map(|(package, is_copied)| is_copied.then_some(package)).collect()
    }

    fn look(
        &self,
        package: &str,
        real: &BTreeMap<Name, String>,
        seen: &mut BTreeMap<Name, bool>,
    ) -> bool {
        if let Some(known) = seen.get(package) {
            return *known;
        }
        let name = text(&self.about[package], "name");
        let has_model =
            has_model(&self.about[package]) && !self.wanted().iter().any(|it| it == package);
        if real.contains_key(package) || LEFT.contains(&name) || has_model {
            seen.insert(package.to_owned(), false);
            return has_model;
        }
        let mut is_copied = copy::meets_threads(&self.folder(package).join("src"));
        for part in self.parts(package) {
            is_copied |= self.look(part, real, seen);
        }
        seen.insert(package.to_owned(), is_copied);
        is_copied
    }

    /// What meets threads and is not among the copies, so that nobody is interrupted there.
    pub(crate) fn out_of_reach(&self, copies: &BTreeSet<Name>) -> Vec<Name> {
        let mut seen = BTreeSet::new();
        let mut next = self.wanted();
        while let Some(package) = next.pop() {
            if !has_model(&self.about[&package]) && seen.insert(package.clone()) {
                next.extend(self.parts(&package).cloned());
            }
        }
        seen.retain(|it| !copies.contains(it) && copy::meets_threads(&self.folder(it).join("src")));
        seen.into_iter().collect()
    }
}
