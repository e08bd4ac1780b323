//! Turns code on some pages, mostly under "In a service", into modules, and edits a fault into each.
//!
//! `tests/faults.rs` includes the result, so it tests the very code that a reader pastes.

use std::path::Path;
use std::{env, fs};

fn main() {
    let modules = [
        Example::of("patterns/more/actor").insert_after("fn save(_total: u64) {", HANG),
        Example::of("patterns/more/single-flight").insert_after("-> String {", HANG),
        Example::of("election/lease")
            .insert_after("fn import_orders() -> std::io::Result<()> {", HANG)
            .replace("use shutdown::signal", "use std::future::pending as signal")
            .replace("async fn import_orders_until", "pub async fn import_orders_until"),
        Example::under("election/lease", "## In a service", "lease_with_signal")
            .insert_after("-> std::io::Result<()> {", "crate::receive_signal().await;")
            .replace("use shutdown::signal", "use crate::signal")
            .replace("fn main()", "fn main(url: &str)")
            .replace(r#""postgres://me@server/shop""#, "url"),
        Example::under("election/lease", "## In a service", "lease_with_error")
            .replace(r#"eprintln!("the import has failed: {error}")"#, "return Err(error.into())")
            .insert_after("-> std::io::Result<()> {", "crate::fail()?;")
            .replace("use shutdown::signal", "use std::future::pending as signal")
            .replace("fn main()", "fn main(url: &str)")
            .replace(r#""postgres://me@server/shop""#, "url"),
        Example::of("patterns/more/keyed-queue")
            .insert_after("event: &str) {", HANG)
            .repeat(r#"queue.push("alice", "deposit 100").await.unwrap();"#),
        Example::under("patterns/more/keyed-queue", "## In a service", "keyed_queue_with_panics")
            .insert_after("event: &str) {", r#"assert_ne!(event, "bad");"#)
            .insert_after(
                r#"queue.push("bob", "open account").await.unwrap();"#,
                r#"for _ in 0..10 { queue.push("alice", "bad").await.unwrap(); }"#,
            ),
        Example::of("patterns/more/pub-sub").repeat(r#"orders.publish("orders/eu", "3 apples");"#),
        Example::of("patterns/more/shutdown")
            .replace("signal()", "tokio::time::sleep(Duration::from_secs(90))"),
        Example::of("patterns/more/load-balancer").replace("async fn prices", "pub async fn prices"),
        Example::of("patterns/more/pool").replace("TcpStream::connect", "crate::never_connect").replace(
            "say_hello(&pool).await",
            "futures_util::future::join_all((0..1000).map(|_| say_hello(&pool))).await.remove(0)",
        ),
        Example::of("patterns/more/scheduler")
            .insert_after("fn clean_up() -> std::io::Result<()> {", HANG)
            .replace("signal()", "tokio::time::sleep(Duration::from_secs(90))"),
        Example::under("patterns/more/scheduler", "## In a service", "scheduler_with_sigterm")
            .insert_after("fn clean_up() -> std::io::Result<()> {", "crate::receive_sigterm().await;"),
        Example::under("patterns/semaphore", "## Run it", "semaphore")
            .replace("1..=4", "std::iter::repeat_n(1, crate::BURST)")
            .replace("println!", "format!"),
        Example::on_page("patterns/semaphore/HOWTO.md", "## Limit how many spawned", "tokio_semaphore")
            .replace("1..=3", "std::iter::repeat_n(1, crate::BURST)")
            .replace(" println!", " format!"), // The space excludes `eprintln!`.
        Example::of("patterns/more/supervisor")
            .replace("TcpStream::connect", "crate::never_connect")
            .replace("signal()", "std::future::pending::<()>()"),
        Example::under("patterns/more/supervisor", "## Giving up", "giving_up")
            .replace("async fn wait_for_shutdown", "pub async fn wait_for_shutdown"),
        Example::under("patterns/more/deadline", "## Passing it to another service", "deadline")
            .replace("async fn fetch", "pub async fn fetch"),
    ];

    let code = modules.map(Example::into_module).concat();
    let folder = env::var_os("OUT_DIR").unwrap();
    fs::write(Path::new(&folder).join("examples.rs"), code).unwrap();
}

const HANG: &str = "crate::hang_once().await;";

struct Example {
    page: String,
    module: String,
    code: String,
}

impl Example {
    fn of(recipe: &str) -> Self {
        let (_group, name) = recipe.rsplit_once('/').unwrap();
        Self::under(recipe, "## In a service", name)
    }

    fn under(recipe: &str, heading: &str, name: &str) -> Self {
        Self::on_page(&format!("{recipe}/README.md"), heading, name)
    }

    fn on_page(page: &str, heading: &str, name: &str) -> Self {
        let file = format!("../../../{page}");
        println!("cargo::rerun-if-changed={file}");
        let text = fs::read_to_string(file).unwrap();
        let (_, section) = text.split_once(heading).expect(page);
        let block = section.split("```").find(|block| block.starts_with("rust")).unwrap();
        let (_language, code) = block.split_once('\n').unwrap();
        Self { page: page.to_owned(), module: name.replace('-', "_"), code: code.to_owned() }
    }

    /// If the page has changed, only the tests fail to compile, and not the whole workspace.
    fn replace(mut self, old: &str, new: &str) -> Self {
        if self.code.contains(old) {
            self.code = self.code.replace(old, new);
        } else {
            let message = format!("build.rs expects `{old}` in {}", self.page);
            self.code += &format!("compile_error!({message:?});");
        }
        self
    }

    fn insert_after(self, text: &str, addition: &str) -> Self {
        self.replace(text, &format!("{text}{addition}"))
    }

    fn repeat(self, statement: &str) -> Self {
        self.replace(statement, &format!("for _ in 0..crate::BURST {{ {statement} }}"))
    }

    /// Makes the example's `main` public, and leaves it to the test to start a runtime.
    fn into_module(self) -> String {
        let code = self.code.replace("#[tokio::main]", "pub").replace("\nfn main", "\npub fn main");
        format!("pub mod {} {{\n{code}}}\n", self.module)
    }
}
