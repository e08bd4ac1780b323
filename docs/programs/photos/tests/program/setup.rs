//! The command line, the configuration, access control, and what the documentation says to run.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use reqwest::{Client, Method, StatusCode};
use test_support::{Process, free_port, sleep, wait_until};

use crate::harness::{PHOTOS, Program, TOKEN, linked_files, run, s3_variables};
use crate::samples::noise;

const README: &str = include_str!("../../README.md");
const HELP: &str = include_str!("../../help.txt");

#[tokio::test]
async fn without_the_token_only_files_and_the_health_are_served() {
    let program = Program::start(0, "");
    let status = async |method, path: &str| {
        program.client.request(method, program.url(path)).send().await.unwrap().status()
    };
    for path in ["", "events", "v1/originals/0"] {
        assert_eq!(status(Method::GET, path).await, StatusCode::UNAUTHORIZED, "{path}");
    }
    for path in ["remove/0", "retry/0", "v1/jobs/any", "v1/results/0", "v1/failure/0"] {
        assert_eq!(status(Method::POST, path).await, StatusCode::UNAUTHORIZED, "{path}");
    }
    assert_eq!(status(Method::PUT, "1.jpg").await, StatusCode::UNAUTHORIZED);

    // The public path must not lead out of the folder of converted files, or to a hidden file.
    fs::write(program.path("photos/secret.jpeg"), "").unwrap();
    let absolute = program.path("photos/secret.jpeg").display().to_string().replace('/', "%2f");
    let too_long = format!("{}.jpeg", "0".repeat(300));
    for name in ["..%2fpictures.db", "..%2fsecret.jpeg", &absolute, &too_long, ".new-1"] {
        assert_eq!(status(Method::GET, &format!("files/{name}")).await, StatusCode::NOT_FOUND);
    }
    assert_eq!(status(Method::GET, "health").await, StatusCode::OK);
}

#[tokio::test]
async fn another_site_cannot_make_a_browser_upload() {
    let program = Program::start(0, "");
    let request = program.request(Method::PUT, "1.jpg").header("sec-fetch-site", "cross-site");
    assert_eq!(request.send().await.unwrap().status(), StatusCode::FORBIDDEN);
}

/// Behind nginx's `proxy_pass`, a request from the internet looks just like this one.
#[tokio::test]
async fn a_local_request_needs_the_printed_token_if_none_is_configured() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("photos.toml"), "listen = '127.0.0.1:0'\nworkers = 0").unwrap();
    let mut command = Command::new(PHOTOS);
    let (mut process, port) =
        Process::spawn_server(command.arg("photos.toml").current_dir(&folder));
    let token = process.word_after("curl -u :");

    let url = format!("http://127.0.0.1:{port}/1.jpg");
    let upload = || Client::new().put(&url).header("prefer", "respond-async");
    assert_eq!(upload().send().await.unwrap().status(), StatusCode::UNAUTHORIZED);
    assert_eq!(upload().bearer_auth(token).send().await.unwrap().status(), StatusCode::ACCEPTED);
}

#[tokio::test]
async fn a_bad_configuration_gets_one_line_without_secrets() {
    let folder = tempfile::tempdir().unwrap();
    let s3_problem = if cfg!(feature = "s3") { "Connection refused" } else { "--features s3" };
    for (config, expected) in [
        ("tokn = 'hunter2'", "photos.toml: line 1: unknown field `tokn`"),
        ("listen = '127.0.0.1:0'\ntoken = 'hunter2'", "16 characters"),
        ("listen = '0.0.0.0:0'", "needs a `token`"),
        ("listen = 'here'", "cannot listen on here"),
        ("url = 'https://example.org'", "must end with a slash"),
        ("[picture]\nwidths = [7]", "`widths` must be numbers from"),
        ("output = 'ftp://example.org'", "must look like s3://"),
        ("output = 's3://me:hunter2@bucket'", "credentials belong in"),
        ("listen = '127.0.0.1:0'\noutput = 's3://bucket'", s3_problem),
    ] {
        fs::write(folder.path().join("photos.toml"), config).unwrap();
        let exit = run(folder.path(), "photos.toml", &s3_variables("http://127.0.0.1:1")).await;
        let output = exit.output;
        assert!(!exit.is_success && output.contains(expected), "{config}: {output}");
        assert!(output.lines().count() == 1 && !output.contains("hunter2"), "{output}");
    }
}

#[tokio::test]
async fn the_command_line_has_help_a_version_and_clear_errors() {
    let folder = tempfile::tempdir().unwrap();
    for (argument, is_success, expected) in [
        ("--help", true, "photos FOLDER"),
        ("--version", true, concat!("photos ", env!("CARGO_PKG_VERSION"))),
        ("--verbose", false, "unknown option --verbose"),
        ("nowhere", false, "nowhere: No such file"),
        (".", false, "there are no pictures"),
    ] {
        let exit = run(folder.path(), argument, &[]).await;
        assert!(exit.is_success == is_success && exit.output.contains(expected), "{}", exit.output);
    }
}

#[tokio::test]
async fn the_documented_configurations_and_commands_work() {
    check_example(code_blocks("toml")[0], &code_blocks("sh").concat()).await;

    let from_config = HELP.split("photos.toml is:").nth(1).unwrap();
    let help_config = from_config.split("\nUpload").next().unwrap();
    check_example(help_config, HELP).await;
}

#[tokio::test]
async fn the_shipped_nginx_configuration_passes_a_large_photo_and_a_slow_conversion() {
    let program = Program::start(0, "");
    let port = free_port();
    let _nginx = start_nginx(&program, port).await;

    let site = format!("http://127.0.0.1:{port}");
    let upload = || program.client.put(format!("{site}/large.jpg"));
    assert_eq!(upload().send().await.unwrap().status(), StatusCode::UNAUTHORIZED);

    // An older browser sends only `Origin`, which must match the `Host` that nginx passes on.
    let large = [noise(), vec![0; 5_000_000]].concat();
    let request = upload().bearer_auth(TOKEN).header("origin", &site).body(large);
    // The worker starts late, so that the response takes longer than the default timeout.
    let (response, _worker) = tokio::join!(request.send(), async {
        program.wait_for("", "Converting 1 picture").await;
        sleep(Duration::from_millis(500)).await;
        program.spawn_worker()
    });
    let response = response.unwrap();
    assert_eq!(response.status(), StatusCode::OK);
    for name in linked_files(&response.text().await.unwrap()) {
        let file = program.client.get(format!("{site}/files/{name}")).send().await.unwrap();
        assert_eq!(file.status(), StatusCode::OK);
    }
}

/// Returns the README's code blocks in a language.
fn code_blocks(language: &str) -> Vec<&'static str> {
    README.split("```").filter_map(|block| block.strip_prefix(language)).collect()
}

/// Starts the program with a documented configuration, and runs the documented commands against it.
async fn check_example(config: &str, commands: &str) {
    let folder = tempfile::tempdir().unwrap();
    for name in ["photo.jpg", "1.jpg", "2.jpg", "3.jpg"] {
        fs::write(folder.path().join(name), noise()).unwrap();
    }
    let config = config.replace("CHANGE-ME", TOKEN);
    let config = config.replace("0.0.0.0", "127.0.0.1").replace(":8060", ":0");
    // Without local workers, a tag proves that the command for another machine works too.
    let config = format!("workers = 0\n{}", config.replace("workers =", "# workers ="));
    fs::write(folder.path().join("photos.toml"), &config).unwrap();
    let mut command = Command::new(PHOTOS);
    let (_program, port) = Process::spawn_server(command.arg("photos.toml").current_dir(&folder));

    let start = |line: &str| spawn_documented_command(line, folder.path(), &port);
    let lines_with = |word: &'static str| commands.lines().filter(move |line| line.contains(word));

    let _worker = start(lines_with("photos work http").next().unwrap());
    let mut responses = String::new();
    for line in lines_with("curl -u") {
        responses += &start(&format!("{line} --silent")).wait().await.join("\n");
    }

    // One upload waits for its tag, which links to three formats.
    assert_eq!(linked_files(&responses).len(), 3, "{responses}");
    // Each of the other commands uploads three pictures without waiting.
    let expected = 3 * lines_with("respond-async").count();
    assert_eq!(responses.matches("will be converted").count(), expected, "{responses}");
}

/// Runs a line from the documentation in a shell, with this test's port, token and executable.
fn spawn_documented_command(line: &str, folder: &Path, port: &str) -> Process {
    let line = line.replace("first:8060", "127.0.0.1:8060").replace("8060", port);
    let line = line.replace(":TOKEN", ":$TOKEN").replace("=TOKEN", "=$TOKEN");
    let script = format!("exec env {}", line.replace(" photos ", " \"$0\" "));
    let mut shell = Command::new("sh");
    shell.args(["-c", &script, PHOTOS]).env("TOKEN", TOKEN).current_dir(folder);
    Process::spawn(&mut shell)
}

/// Starts nginx on `port` with the shipped configuration, as a proxy in front of the program.
async fn start_nginx(program: &Program, port: u16) -> Process {
    let site = include_str!("../../nginx.conf")
        .replace("127.0.0.1:8060", &format!("127.0.0.1:{}", program.port))
        .replace("listen 80;", &format!("listen 127.0.0.1:{port};"));
    // The default timeout of 60 seconds is shortened, so that the test can outlast it.
    let config = format!(
        "daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
            access_log off; proxy_read_timeout 100ms;
            client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp;
            uwsgi_temp_path temp; scgi_temp_path temp;
            {site}
        }}"
    );
    fs::write(program.path("nginx.conf"), config).unwrap();

    let mut command = Command::new("/usr/sbin/nginx");
    command.args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(program.path(""));
    let nginx = Process::spawn(&mut command);
    wait_until("nginx listens", async || TcpStream::connect(("127.0.0.1", port)).is_ok()).await;
    nginx
}
