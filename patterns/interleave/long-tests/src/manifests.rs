//! Copies crates, with manifests in which the copies need each other.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::Context as _;
use serde_json::Value;

use crate::copy;
use crate::packages::{ATOMICS, MODELS, Name, Need, Packages, is, is_old_channel, key, list, text};

impl Packages {
    /// The model of `parking_lot` lacks its `Condvar`, and gives a `Mutex` always to who has waited longest.
    fn needs_our_locks(&self, package: &str) -> bool {
        let words = ["Condvar", "use parking_lot::Mutex;"];
        package != self.root && copy::has(&self.folder(package).join("src"), &words)
    }

    /// What interleave has, and the models lack.
    pub(crate) fn write_stand_ins(&self, to: &Path) -> anyhow::Result<()> {
        let locks = "pub use interleave::{Condvar, Mutex, MutexGuard, WaitTimeoutResult};\n\
                          pub use shuttle_parking_lot::*;\n";
        let atomics = "pub use interleave::sync::atomic::*;\n";
        let channels = "pub use interleave::models::channels::*;\n";
        for (name, library) in [("locks", locks), ("atomics", atomics), ("channels", channels)] {
            let manifest = format!(
                "[package]\nname = {name:?}\nedition = \"2024\"\n\n[lib]\npath = \"lib.rs\"\n\n\
                 [dependencies]\ninterleave-checker.path = {:?}\n\
                 shuttle-parking_lot = {{ version = \"*\", features = [\"shuttle\"] }}\n",
                self.explorer()?
            );
            fs::create_dir_all(to.join(name))?;
            fs::write(to.join(name).join("Cargo.toml"), manifest)?;
            fs::write(to.join(name).join("lib.rs"), library)?;
        }
        Ok(())
    }

    fn explorer(&self) -> anyhow::Result<&Path> {
        let is_it = |it: &&Name| text(&self.about[*it], "name") == "interleave-checker";
        let explorer = self.parts(&self.root).find(is_it).context("interleave is not there")?;
        Ok(self.folder(explorer))
    }

    /// Copies its files, with a manifest of their own.
    pub(crate) fn copy(
        &self,
        package: &str,
        to: &Path,
        copies: &BTreeSet<Name>,
    ) -> anyhow::Result<()> {
        let from = self.folder(package);
        copy::files(from, to)?;
        // `parking_lot_core` waits by a call of the system, and has a file for systems without one.
        let parkers = to.join("src/thread_parker");
        if parkers.exists() {
            fs::copy(parkers.join("generic.rs"), parkers.join("linux.rs"))?;
            fs::copy(parkers.join("generic.rs"), parkers.join("unix.rs"))?;
        }
        let libraries = ["lib", "rlib", "cdylib", "dylib", "staticlib"];
        let mut about = String::new();
        let mut library = String::new();
        for target in list(&self.about[package], "targets") {
            let path = Path::new(text(target, "src_path")).strip_prefix(from)?;
            if is(target, &["custom-build"]) {
                about += &format!("build = {path:?}\n");
            } else if is(target, &libraries) {
                library = format!("\n[lib]\nname = {:?}\npath = {path:?}\n", text(target, "name"));
                let root = fs::read_to_string(from.join(path))?;
                if text(&self.about[package], "edition") == "2015" {
                    copy::with_paths_to_the_explorer(&to.join("src"))?;
                    let root = fs::read_to_string(to.join(path))?;
                    let root = root.replace("deny(", "allow(").replace("forbid(", "allow(");
                    let root = format!(
                        "#![allow(warnings)] {root}\n#[macro_use] extern crate interleave;\n"
                    );
                    fs::write(to.join(path), root)?;
                } else {
                    fs::write(to.join(path), copy::under_the_explorer(&root))?;
                }
            }
        }
        if let Some(links) = self.about[package]["links"].as_str() {
            about += &format!("links = {links:?}\n");
        }
        let about = format!("{about}{library}\n[features]\n{}", self.features(package));
        let explorer = self.explorer()?;
        let manifest = self.manifest(package, &about, "..", copies);
        let manifest =
            format!("{manifest}\n[dependencies.interleave-checker]\npath = {explorer:?}\n");
        fs::write(to.join("Cargo.toml"), manifest)?;
        Ok(())
    }

    /// Without what they say of parts that nobody has chosen.
    fn features(&self, package: &str) -> String {
        let lines = list(&self.about[package], "dependencies").iter().map(key);
        let chosen: Vec<_> = self.needs[package].iter().map(|it| key(&it.line)).collect();
        let missing: Vec<_> = lines.filter(|it| !chosen.contains(it)).collect();
        let Some(features) = self.about[package]["features"].as_object() else {
            return String::new();
        };
        let is_there = |value: &&Value| {
            let value = value.as_str().unwrap_or_default();
            let part = value.strip_prefix("dep:").or(value.split_once('/').map(|it| it.0));
            !part.is_some_and(|part| missing.contains(&part.trim_end_matches('?')))
        };
        let line = |(name, values): (&String, &Value)| {
            let values = values.as_array().into_iter().flatten().filter(is_there);
            format!("{name:?} = {}\n", values.cloned().collect::<Value>())
        };
        features.iter().map(line).collect()
    }

    /// The manifest of the root, or of a copy.
    pub(crate) fn manifest(
        &self,
        package: &str,
        about: &str,
        to_copies: &str,
        copies: &BTreeSet<Name>,
    ) -> String {
        let it = &self.about[package];
        let mut manifest = format!(
            "[package]\nname = {:?}\nversion = {:?}\nedition = {:?}\nautobins = false\n\
             autobenches = false\nautoexamples = false\nautotests = {}\n{about}",
            text(it, "name"),
            text(it, "version"),
            text(it, "edition"),
            package == self.root,
        );
        for Need { line, chosen } in &self.needs[package] {
            let name = text(line, "name");
            let mut features = list(line, "features").to_vec();
            let model = MODELS.iter().find(|model| model.0 == name && package != self.root);
            let stands_in = match name {
                "parking_lot" if self.needs_our_locks(package) => Some("locks"),
                ATOMICS if package != self.root => Some("atomics"),
                _ if package != self.root && is_old_channel(&self.about[chosen]) => {
                    Some("channels")
                }
                _ => None,
            };
            let from = if let Some(it) = stands_in {
                features.clear();
                format!("package = {it:?}\npath = \"{to_copies}/{it}\"")
            } else if let Some((_, model)) = model {
                features.push("shuttle".into());
                format!("package = {model:?}\nversion = \"*\"")
            } else if copies.contains(chosen) && line["kind"].is_null() {
                format!("package = {name:?}\npath = \"{to_copies}/{chosen}\"")
            } else if let Some(path) = line["path"].as_str() {
                format!("package = {name:?}\npath = {path:?}")
            } else if MODELS.iter().any(|model| model.1 == name) {
                continue; // of the root, which wanted only their versions
            } else {
                format!("package = {name:?}\nversion = {:?}", text(line, "req"))
            };
            let target = line["target"].as_str().map(|it| format!("target.'{it}'."));
            let kind = line["kind"].as_str().map(|it| format!("{it}-"));
            manifest += &format!(
                "\n[{}{}dependencies.{}]\n{from}\noptional = {}\ndefault-features = {}\nfeatures = {}\n",
                target.unwrap_or_default(),
                kind.unwrap_or_default(),
                key(line),
                line["optional"],
                line["uses_default_features"],
                Value::from(features),
            );
        }
        manifest
    }
}
