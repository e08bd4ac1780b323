//! What a page says of a recipe or an example, and what there is.

use std::path::Path;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Where a reader looks for it.
#[test]
fn every_recipe_is_on_the_pages_that_lead_to_recipes() {
    let read = |file: &str| std::fs::read_to_string(Path::new(ROOT).join(file)).unwrap();
    let skill = "docs/skill/concurrency-cookbook/SKILL.md";
    let pages = ["README.md", "docs/book/src/choose.md", skill].map(|page| (page, read(page)));
    for group in ["patterns", "consensus", "election"] {
        for folder in std::fs::read_dir(Path::new(ROOT).join(group)).unwrap() {
            let recipe = folder.unwrap().file_name().into_string().unwrap();
            for (page, text) in &pages {
                assert!(
                    text.contains(&format!("{group}/{recipe}/README.md")),
                    "{page} lacks {recipe}"
                );
            }
            // The form of a card. Tools have no picture, and neither has what needs a database's own time.
            assert!(pages[0].1.contains(&format!("]({group}/{recipe}/README.md) | ")), "{recipe}");
            let has_picture = read(&format!("{group}/{recipe}/README.md")).contains("/pictures/");
            let has_none =
                ["cancel-anywhere", "interleave", "lease", "simnet", "wal"].contains(&&*recipe);
            assert!(has_picture || has_none, "{recipe}");
        }
    }
}

/// Readers copy it, and have what it needs.
#[test]
fn every_example_that_a_page_names_can_be_run() {
    let children = |folder: &str| {
        let folder = std::fs::read_dir(Path::new(ROOT).join(folder)).unwrap();
        folder.map(|entry| entry.unwrap().path()).collect::<Vec<_>>()
    };
    let packages = ["patterns", "consensus", "election", "docs", "docs/programs"];
    let packages: Vec<_> = packages.into_iter().flat_map(children).collect();
    let pages = packages.iter().map(|package| package.join("README.md"));
    let mut count = 0;
    for page in pages.filter(|page| page.is_file()).chain(children("docs/book/src")) {
        let Ok(text) = std::fs::read_to_string(&page) else { continue }; // a folder
        for command in text.split("cargo run ").skip(1) {
            let command = command.split(['`', '\n']).next().unwrap();
            let after = |option| command.split_once(option)?.1.split(' ').next();
            let (Some(name), Some(example)) = (after("-p "), after("--example ")) else { continue };
            let folder = name.trim_end_matches("-checker"); // `interleave` was taken in the registry.
            let package = packages.iter().find(|package| package.ends_with(folder));
            let package = package.unwrap_or_else(|| panic!("{}: {command}", page.display()));
            assert!(package.join(format!("examples/{example}.rs")).is_file(), "{command}");
            let manifest = std::fs::read_to_string(package.join("Cargo.toml")).unwrap();
            let needs = format!("name = \"{example}\"\nrequired-features");
            assert!(
                !manifest.contains(&needs)
                    || command.contains("-F ")
                    || command.contains("features"),
                "{command}"
            );
            count += 1;
        }
    }
    assert!(count > 50, "{count}");
}
