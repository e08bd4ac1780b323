//! The configuration file, and the examples of it in the documentation.

use std::process::Command;

use test_support::{Process, wait_until};

use crate::harness::{CLIENT, Hook, Program, Store, TOKEN, refusal};

const README: &str = include_str!("../../README.md");

#[tokio::test(flavor = "multi_thread")]
async fn the_examples_in_the_readme_work() {
    let config = format!("listen = '127.0.0.1:0'\n{}", code_blocks("toml")[0]);
    assert!(refusal(&config).contains("token"), "the token from the README was accepted");
    drop(Program::start_with(&config.replace("CHANGE-ME", TOKEN), &[]));
    start_with_brokers(&format!("listen = '127.0.0.1:0'\n{}", code_blocks("toml")[1]));

    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let _program = Program::start(&store, &hook.receiver("shop", ""));
    store.execute(code_blocks("sql")[0]).await;
    assert_eq!(hook.next().await.body, r#"{"order": 7}"#);
}

#[test]
fn the_example_in_the_help_is_valid() {
    let help = include_str!("../../help.txt");
    let from_example = help.split("own receivers:").nth(1).unwrap();
    let example = from_example.split("Send a message").next().unwrap();
    start_with_brokers(&example.replace(":8090", ":0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_token_one_is_generated_and_printed() {
    let mut program = Program::start_with("listen = '127.0.0.1:0'", &[]);
    let token = program.process.word_after("curl -u :");
    let request = || CLIENT.get(program.api.url(""));
    assert_eq!(request().send().await.unwrap().status(), 401);
    assert_eq!(request().bearer_auth(token).send().await.unwrap().status(), 200);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly courier, because it needs port 8090"]
async fn the_demo_delivers_its_messages() {
    let (mut demo, port) = Process::spawn_server(&mut Command::new(env!("CARGO_BIN_EXE_courier")));
    let token = demo.word_after("curl -u :");
    wait_until("all have arrived", async || {
        let page = CLIENT.get(format!("http://127.0.0.1:{port}/")).bearer_auth(&token).send().await;
        let page = page.unwrap().text().await.unwrap();
        page.contains("All messages have arrived") && page.contains("the shop is restarting")
    })
    .await;
    demo.signal("INT");
    assert!(demo.exit_status().success());
}

#[test]
fn a_mistake_is_named_with_its_line_and_without_secrets() {
    let receiver = |lines| format!("token = '{TOKEN}'\n[[receiver]]\nname = 'shop'\n{lines}");
    for (config, expected) in [
        (receiver("url = 'hunter2'"), "line 4: invalid URL"),
        (receiver("url = 'ftp://me:hunter2@shop'"), "line 4: a URL must start with"),
        (receiver("url = 'http://a'\nkeys = ['whsec_hunter2']"), "line 5: a key must be whsec_"),
        (receiver("url = 'http://a'\nkeys = 'hunter2'"), "line 5: invalid type: string .."),
        (receiver("url = 'http://a'\nheaders = { 'a b' = 'hunter2' }"), "line 5: invalid header"),
        (receiver("url = 'http://a'\nlimits = 9"), "line 5: unknown field `limits`"),
        (receiver("url = 'http://a'\nretry_delays = [0]"), "shop: a delay must be between"),
        (receiver("url = 'http://a'\nformer_name = 'shop'"), "two receivers are named shop"),
        ("rabbit = { url = 'amqps://me:hunter2@a', queue = 'a' }".to_owned(), "TLS"),
        ("rabbit = { url = 'amqp:me:hunter2@a', queue = 'a' }".to_owned(), "amqp://host"),
        ("token = 'hunter2'".to_owned(), "at least 16 characters"),
        ("store = 'mysql://me:hunter2@db'".to_owned(), "starts with postgres://"),
        ("kafka = { url = 'kafka://me:hunter2@a', topic = 'a', group = 'a' }".to_owned(), "SASL"),
    ] {
        let error = refusal(&config);
        assert!(error.contains(expected) && !error.contains("hunter2"), "{config}: {error}");
    }
}

/// Returns the README's code blocks in a language.
fn code_blocks(language: &str) -> Vec<&'static str> {
    README.split("```").filter_map(|block| block.strip_prefix(language)).collect()
}

/// Checks that the program starts with a configuration that names RabbitMQ and Kafka.
fn start_with_brokers(config: &str) {
    // The ports are replaced, so that the test does not consume from a broker that really runs here.
    let config = config.replace(":5672", ":1").replace(":9092", ":1");
    let config = config.replace("CHANGE-ME", TOKEN);
    if cfg!(feature = "kafka") {
        Program::start_with(&config, &[]);
    } else {
        assert!(refusal(&config).contains("build it with `--features kafka`"));
        Program::start_with(&config.replace("kafka = ", "# kafka = "), &[]);
    }
}
