//! A node starts only on its own folder, and a first start that fails can be repeated.

use std::fs;
use std::path::Path;

use tcp_cluster::folder;

/// Starts a node whose log is an empty file, and returns the error if there is one.
fn start(path: &Path, is_new: bool, settings: &str) -> Result<(), String> {
    let open_log = || Ok(fs::write(path.join("1.wal"), "")?);
    folder::open(path, is_new, settings, open_log).map_err(|error| error.to_string())
}

/// Returns the refusal, and checks that it has left the folder as it was.
fn refusal(path: &Path, is_new: bool, settings: &str) -> String {
    let files = || {
        let files = fs::read_dir(path).ok()?.map(|file| file.unwrap().path());
        Some(files.map(|file| (fs::read(&file).ok(), file)).collect::<Vec<_>>())
    };
    let before = files();
    let result = folder::open::<()>(path, is_new, settings, || panic!("the log is opened"));
    assert_eq!(files(), before);
    result.unwrap_err().to_string()
}

#[test]
fn a_folder_without_data_is_accepted_only_at_a_first_start() {
    let parent = tempfile::tempdir().unwrap();
    let new_disk = parent.path().join("disk");
    fs::create_dir_all(new_disk.join("lost+found")).unwrap();
    fs::write(new_disk.join(".DS_Store"), "").unwrap();

    for path in [new_disk, parent.path().join("does/not/exist")] {
        assert!(refusal(&path, false, "node 1").contains("has no data"));
        start(&path, true, "node 1").unwrap();
        assert!(refusal(&path, true, "node 1").contains("without --new"));
        start(&path, false, "node 1").unwrap();
    }
}

#[test]
fn the_folder_of_another_node_is_refused_with_both_settings() {
    let folder = tempfile::tempdir().unwrap();
    start(folder.path(), true, "node 1").unwrap();
    for is_new in [false, true] {
        let refusal = refusal(folder.path(), is_new, "node 2");
        assert!(refusal.ends_with("stored: node 1\n  given:  node 2"), "{refusal}");
    }
}

#[test]
fn a_folder_with_other_files_or_an_unknown_version_is_refused() {
    for (file, reason) in [("1.wal", "no node's settings"), ("settings", "unknown format")] {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(file), "format version 2\nnode 1\n").unwrap();
        for is_new in [false, true] {
            assert!(refusal(folder.path(), is_new, "node 1").contains(reason));
        }
    }
}

#[test]
fn a_folder_that_has_lost_its_log_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    start(folder.path(), true, "node 1").unwrap();
    fs::remove_file(folder.path().join("1.wal")).unwrap();
    assert!(refusal(folder.path(), false, "node 1").contains("has lost its log"));
}

#[test]
fn an_address_is_not_taken_for_a_forgotten_folder() {
    for address in ["127.0.0.1:7001", "1=127.0.0.1:7001", "localhost:7001"] {
        assert!(refusal(address.as_ref(), true, "node 1").contains("is an address"));
    }
}

#[test]
fn a_first_start_that_ends_while_it_creates_the_log_can_be_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let interrupted = folder::open::<()>(folder.path(), true, "node 2", || {
        fs::write(folder.path().join("1.wal"), "")?;
        Err("killed".into())
    });
    assert!(interrupted.is_err());

    assert!(refusal(folder.path(), false, "node 1").contains("repeat it with --new"));
    start(folder.path(), true, "node 1").unwrap();
    start(folder.path(), false, "node 1").unwrap();
}
