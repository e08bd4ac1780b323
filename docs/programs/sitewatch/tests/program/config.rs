//! The command line and the configuration file.

use std::fs;

use crate::harness::{Program, eventually};
use crate::servers::{Receiver, Site, site_config};

#[test]
fn the_examples_in_the_readme_and_the_help_are_valid() {
    let program = Program::prepare("");
    let authority = rcgen::generate_simple_self_signed(["example.org".to_owned()]).unwrap();
    fs::write(program.path("ca.pem"), authority.cert.pem()).unwrap();

    let blocks = include_str!("../../README.md").split("```toml").skip(1);
    let mut examples: Vec<&str> = blocks.map(|block| block.split("```").next().unwrap()).collect();
    let help = String::from_utf8(program.run(&["--help"]).stdout).unwrap();
    examples.push(&help[help.find("    title =").unwrap()..]);
    assert!(examples.len() >= 2);
    for example in examples {
        let example = example.replace("CHANGE-ME", "hunter2hunter2hunter2");
        fs::write(program.path("example.toml"), example).unwrap();
        let output = program.run(&["--check", "example.toml"]);
        assert!(output.status.success(), "{output:?}");
    }
}

#[test]
fn the_version_is_printed() {
    let output = Program::prepare("").run(&["--version"]);
    let expected = concat!("sitewatch ", env!("CARGO_PKG_VERSION"), "\n");
    assert_eq!(String::from_utf8(output.stdout).unwrap(), expected);
}

#[test]
fn a_mistake_is_named_without_repeating_a_secret() {
    let program = Program::prepare("");
    let check = |config: &str, expected: &str| {
        fs::write(program.path("bad.toml"), config).unwrap();
        let error = program.error_of(&["bad.toml"]);
        assert!(error.contains(expected) && !error.contains("hunter2"), "{config}: {error}");
    };
    for (settings, expected) in [
        ("url = 'hunter2'", "line 3: invalid URL"),
        ("url = 'ftp://me:hunter2@shop'", "line 3: expected http://"),
        ("url = ['http://me:hunter2@shop']", "line 3: invalid type"),
        ("url = 'http://a'\nheaders = 'hunter2'", "line 4: invalid type"),
        ("url = 'http://a'\nevery = 0", "line 4: expected a number of seconds"),
        ("url = 'http://a'\ncron = 'often'", "line 4"),
        ("url = 'http://a'\nevrey = 9", "line 4: unknown field `evrey`"),
        ("url = 'http://a'\nfailures = 0", "a: `failures` must be at least 1"),
        ("url = 'http://a'\nstatus = [9999]", "a: `status` must be from 200 to 599"),
        ("url = 'http://a'\nbelow = 1", "a: `below` needs a `value`"),
        ("url = 'tcp://a:1'\nword = 'x'", "need an HTTP URL"),
        ("url = 'http://a'\n[[site]]\nname = 'a'\nurl = 'http://b'", "two sites are named a"),
        ("", "either a `url` or a `heartbeat`"),
        ("heartbeat = 'hunter2'\nsilence = 9", "at least 16"),
        ("heartbeat = 'hunter2-hunter2-hunter2'", "needs `silence`"),
    ] {
        check(&format!("[[site]]\nname = 'a'\n{settings}"), expected);
    }
    check("receivers = ['tcp://hunter2:1']", "line 1: a receiver needs an http://");
    check("ca = 'bad.toml'", "contains no certificate");
    check("listen = '127.0.0.1:0'\nstore = 'mysql://me:hunter2@a/b'", "must be a file or");
    check(
        "listen = '127.0.0.1:0'\nstore = 'postgres://me:hunter2@127.0.0.1:1/x'",
        "cannot open the history in postgres://127.0.0.1:1",
    );
    assert!(program.error_of(&["missing.toml"]).contains("missing.toml"));
}

#[test]
fn check_rejects_an_unknown_kind_of_store() {
    let program = Program::prepare("store = 'mysql://me:hunter2@a/b'");
    let error = program.error_of(&["--check", "sites.toml"]);
    assert!(error.contains("must be a file or") && !error.contains("hunter2"), "{error}");
}

#[test]
fn check_rejects_a_schedule_that_never_matches() {
    let program = Program::prepare("[[site]]\nname = 'a'\nurl = 'http://a'\ncron = '0 0 30 2 *'");
    let error = program.error_of(&["--check", "sites.toml"]);
    assert!(error.contains("no future time matches"), "{error}");
}

#[test]
fn secrets_in_urls_appear_on_no_page_and_in_no_log_or_alert() {
    let site = Site::start();
    let receiver = Receiver::start();
    let with_secrets = |url: &str| url.replace("//", "//me:hunter2@") + "/hunter2?key=hunter2";
    site.set_status(503);
    receiver.set_status(500);
    let program = Program::start(&format!(
        "receivers = ['{}']\n{}
         [[site]]\nname = 'Hidden'\nurl = 'http://127.0.0.77:1'\nhidden = true
         [[site]]\nname = 'Job'\nheartbeat = 'hunter2-hunter2-hunter2'\nsilence = 999",
        with_secrets(&receiver.url),
        site_config("Shop", &with_secrets(&site.url)),
    ));
    program.wait_for_state(0, "down");
    program.wait_for("/", "the connection was refused");
    assert!(eventually(|| program.log().contains("cannot send an alert")));
    receiver.set_status(200);

    let public = receiver.next() + &program.get("/") + &program.get("/metrics") + &program.log();
    assert!(public.contains(&site.url), "{public}");
    assert!(!public.contains("hunter2") && !public.contains("127.0.0.77"), "{public}");
}
