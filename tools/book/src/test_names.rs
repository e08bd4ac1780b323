//! Checks that the tests which the projects and the pages "Why is this line here?" name still exist.
//!
//! It only searches the text of the recipes' tests, so nothing has to be compiled.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};

use crate::source::declared;
use crate::{repository, why};

/// A test that a page names.
pub(crate) struct NamedTest {
    /// The page's file, relative to the repository.
    pub(crate) page: String,
    /// A file in the recipe's `src`.
    pub(crate) source: String,
    /// The test program and the path of the test, as in `contract::guarantees::a_test` or
    /// `contract lock::guarantees::a_test`.
    pub(crate) path: String,
}

/// Fails if a test can no longer be found, and names each of them with its page.
pub(crate) fn check(root: &Path) -> anyhow::Result<()> {
    let mut tests = project_tests(root)?;
    tests.extend(why::tests(root)?);

    let mut lost = String::new();
    for test in tests {
        if !test.exists(root) {
            lost += &format!("  {} names `{}`\n", test.page, test.path);
        }
    }
    ensure!(lost.is_empty(), "these tests no longer exist, so correct their names:\n{lost}");
    Ok(())
}

/// Returns the tests that the projects list under their headings "Tests".
fn project_tests(root: &Path) -> anyhow::Result<Vec<NamedTest>> {
    let mut tests = Vec::new();
    let files = repository::files(&root.join("docs/projects"))?;
    for file in files.iter().filter(|file| file.ends_with("project.md")) {
        let page = repository::with_slashes(file.strip_prefix(root)?);
        let text = fs::read_to_string(file)?;
        let source = text.lines().find_map(|line| line.strip_prefix("<!-- source: "));
        let source = source.with_context(|| format!("{page} names no source"))?;
        let source = source.trim_end_matches(" -->");

        for section in text.split("\n#").filter(|section| section.starts_with("## Tests")) {
            for path in section.lines().filter_map(|line| line.strip_prefix("- ")) {
                tests.push(NamedTest {
                    page: page.clone(),
                    source: source.into(),
                    path: path.into(),
                });
            }
        }
    }
    Ok(tests)
}

impl NamedTest {
    /// Looks in the file of the test's module, or in `main.rs` if it has none.
    fn exists(&self, root: &Path) -> bool {
        let Some((recipe, _)) = self.source.split_once("/src/") else { return false };
        let parts: Vec<_> = self.path.split([' ', ':']).filter(|part| !part.is_empty()).collect();
        let [program, ref modules @ .., name] = parts[..] else { return false };
        let module = modules.last().unwrap_or(&"main");

        let file = root.join(format!("{recipe}/tests/{program}/{module}.rs"));
        let code = fs::read_to_string(file).unwrap_or_default();
        code.lines().any(|line| declared(line) == Some(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROJECT: &str = "\
<!-- source: a/b/src/lock.rs -->

- This is not a test.

### Tests

- contract::guarantees::it_waits
- contract::guarantees::it_waits_in_order
";

    const MARK: &str = r#"
        [[mark]]
        file = "a/b/src/lock.rs"
        mutant = ""
        guarantee = ""
        cause = ""
        test = "contract lock::guarantees::it_waits"
        before = ""
        after = ""
    "#;

    #[test]
    fn a_renamed_test_is_reported_with_each_page_that_names_it() {
        let root = tempfile::tempdir().unwrap();
        let files = [
            ("docs/projects/b/project.md", PROJECT),
            ("docs/why/b.toml", MARK),
            ("a/b/tests/contract/guarantees.rs", "async fn it_waits_in_order() {}"),
            ("a/b/tests/schedules/guarantees.rs", "fn it_waits() {}"),
        ];
        for (path, text) in files {
            let path = root.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let error = check(root.path()).unwrap_err().to_string();

        let expected = [
            "  docs/projects/b/project.md names `contract::guarantees::it_waits`",
            "  docs/why/b.toml names `contract lock::guarantees::it_waits`",
        ];
        assert_eq!(error.lines().skip(1).collect::<Vec<_>>(), expected);
    }
}
