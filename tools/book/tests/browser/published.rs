//! The book as it is published: static files behind a web server that knows nothing about it.

use std::fs;
use std::process::Command;

use tempfile::TempDir;
use test_support::Process;
use test_support::browser::start_nginx;

use crate::server::{PROGRAM, ROOT};

/// The built book while nginx serves it, below a path as on GitHub Pages.
pub(crate) struct Published {
    /// The book's URL, without a final slash.
    pub(crate) url: String,
    _nginx: Process,
    folder: TempDir,
}

impl Published {
    /// Runs `build` with these options, and serves the result.
    pub(crate) async fn start(options: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut build = Command::new(PROGRAM);
        build.arg("build").arg(folder.path().join("cookbook")).args(options).current_dir(ROOT);
        assert!(build.status().unwrap().success(), "the book was not built");

        // Like many servers, this one does not know the media type of WebAssembly.
        let types = "text/html html; text/css css; text/javascript js; image/svg+xml svg;";
        let settings = format!("root {}; types {{ {types} }}", folder.path().display());
        let (nginx, port) = start_nginx(folder.path(), &settings).await;
        Self { url: format!("http://127.0.0.1:{port}/cookbook"), _nginx: nginx, folder }
    }

    pub(crate) fn remove(&self, file: &str) {
        fs::remove_file(self.folder.path().join("cookbook").join(file)).unwrap();
    }
}
