#!/usr/bin/env python3
"""Runs the bugs in cases.toml under `cargo interleave test` and under plain `cargo test`.

Fails if a bug is no longer found, or if a test that can be run to its end does not pass on a fixed release. It needs
Python 3.11, Linux, and cargo-interleave on PATH. The crates come from the registry and stay in the work folder,
next to the logs.
"""

import argparse
import json
import os
import re
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path

HERE = Path(__file__).resolve().parent
TOKIO = 'tokio = { version = "=1.52.1", features = ["macros", "rt-multi-thread", "sync", "time"] }'

# A plain run counts as hanging after this many seconds.
PLAIN_TIMEOUT = 30

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("work", type=Path, help="the folder to work in")
parser.add_argument("ids", nargs="*", help="the bugs to run, by default all")
parser.add_argument("--plain", type=int, default=0, metavar="RUNS", help="also run each bug this often on real threads")
parser.add_argument("--options", default="", help="more options for `cargo interleave test`")
args = parser.parse_args()
WORK = args.work.resolve()
os.environ.update(
    CARGO_INCREMENTAL="0",
    CARGO_PROFILE_DEV_DEBUG="0",
    CARGO_TARGET_DIR=str(WORK / "target"),
    RUSTFLAGS="--cap-lints=allow",
)


def run(command, folder):
    return subprocess.run(
        command, cwd=folder, text=True, errors="replace", stdout=subprocess.PIPE, stderr=subprocess.STDOUT
    )


def write(path, text):
    """Writes a file, unless that would only make cargo rebuild it."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if not path.exists() or path.read_text() != text:
        path.write_text(text)


def write_package(folder, name, sections):
    write(folder / "Cargo.toml", f'[package]\nname = "{name}"\nedition = "2021"\n[workspace]\n{sections}\n')


def download(crate, version):
    """Puts a release into cargo's cache. Many were yanked, and cargo accepts those only from a lock file."""
    folder = WORK / "download"
    write(folder / "src/lib.rs", "")
    write_package(folder, "stub", '[dependencies]\ncfg-if = "1"')
    run(["cargo", "generate-lockfile"], folder)
    registry = re.search(r"^source = .*", (folder / "Cargo.lock").read_text(), re.M)[0]

    write_package(folder, "stub", f'[dependencies]\n{crate} = {{ version = "={version}", default-features = false }}')
    locked = f'[[package]]\nname = "{crate}"\nversion = "{version}"\n{registry}\n'
    stub = f'[[package]]\nname = "stub"\nversion = "0.0.0"\ndependencies = ["{crate}"]\n'
    write(folder / "Cargo.lock", f"version = 3\n{locked}{stub}")
    return run(["cargo", "fetch"], folder).stdout


def source(crate, version):
    """Returns the folder of an unpacked release."""
    folder = WORK / "src" / f"{crate}-{version}"
    if not folder.exists():
        output = download(crate, version)
        cache = Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo")) / "registry/cache"
        package = next(cache.glob(f"*/{crate}-{version}.crate"), None)
        if not package:
            sys.exit(f"cannot download {crate} {version}:\n{output}")
        with tarfile.open(package) as archive:
            archive.extractall(WORK / "src", filter="data")
    return folder


def function(text, name):
    """Returns a function of a formatted source file, with its test attribute."""
    start = re.search(rf"^( *)(?:async )?fn {name}\b", text, re.M)
    end = text.index(f"\n{start[1]}}}\n", start.start())
    attributes = re.search(r"#\[(tokio::)?test.*\]\n( *#\[.*\]\n)*$", text[: start.start()])
    attribute = attributes[0].splitlines()[0] if attributes else ""
    return f"{attribute}\n{text[start.start() : end]}\n}}\n"


def test_text(bug, test, tested):
    """Returns the source of a test, for the release `tested`."""
    if "like" in test:
        text = test_text(bug, next(other for other in bug["test"] if other["name"] == test["like"]), tested)
    elif "own" in test:
        text = (HERE / "own" / test["own"]).read_text()
    else:
        version = tested if test.get("version") == "tested" else bug["fixed"]
        text = (source(bug["crate"], version) / test["file"]).read_text()
        if "items" in test:
            text = "".join(function(text, name) for name in test["items"])
            text += f"\nuse crate::loom;\n{test.get('prelude', '')}\n"
    for old, new in test.get("replace", []):
        assert old in text, f"{bug['id']}: `{old}` is not in the test"
        text = text.replace(old, new)
    return text


def package(bug, side):
    """Writes a package with the tests. The crate is a path dependency, so that traces show its lines."""
    folder = WORK / "cases" / f"{bug['id']}-{side}"
    dependencies = [bug.get("dependencies", ""), TOKIO if bug.get("tokio") else ""]
    if bug.get("link", True):
        path = source(bug["crate"], bug[side])
        name = bug.get("rename", bug["crate"])
        manifest = (path / "Cargo.toml").read_text()
        if f'name = "{name}"' not in manifest:
            write(path / "Cargo.toml", manifest.replace(f'name = "{bug["crate"]}"', f'name = "{name}"', 1))
        features = json.dumps(bug.get("features", []))
        dependencies.append(f'{name} = {{ path = "{path}", default-features = false, features = {features} }}')
    target = '[[test]]\nname = "case"\npath = "case.rs"'
    write_package(folder, folder.name, "\n".join([target, "[dependencies]", *dependencies]))

    root = "mod loom { pub fn model(test: impl Fn()) { test() } }\n"
    for test in bug["test"]:
        root += f"mod {test['name']};\n"
        write(folder / f"{test['name']}.rs", test_text(bug, test, bug[side]))
        for module, file in test.get("modules", {}).items():
            write(folder / module, (source(bug["crate"], bug["fixed"]) / file).read_text())
    write(folder / "case.rs", root)
    return folder


def selection(test):
    """Returns the filter that selects a test. Each is a module of its own."""
    return test.get("filter", f"{test['name']}::")


def explore(bug, side, test):
    """Returns the verdict of `cargo interleave test`, such as "FAILED with 1 preemption"."""
    options = test.get("options", []) + args.options.split()
    output = run(["cargo", "interleave", "test", "--quiet", *options, selection(test)], package(bug, side)).stdout
    write(WORK / "logs" / f"{bug['id']}.{side}.{test['name']}.txt", output)
    verdicts = re.findall(rf"^{test['name']}::\S+ +(.*)", output, re.M)
    worst = min(verdicts, key=lambda verdict: verdict.startswith("ok"), default="no verdict")
    return " ".join(worst.split())


def count_plain_failures(bug):
    """Returns how many runs of the first test fail or hang on real threads."""
    folder = package(bug, "buggy")
    binary = re.search(r"Executable .*\((.*)\)", run(["cargo", "test", "--no-run"], folder).stdout)[1]
    command = ["timeout", str(PLAIN_TIMEOUT), binary, selection(bug["test"][0])]
    return sum(run(command, folder).returncode != 0 for _ in range(args.plain))


def main():
    bugs = tomllib.loads((HERE / "cases.toml").read_text())["bug"]
    problems = []
    for bug in bugs:
        if args.ids and bug["id"] not in args.ids:
            continue
        for test in bug["test"]:
            name = f"{bug['id']} ({test['name']})"
            buggy = explore(bug, "buggy", test)
            fixed = explore(bug, "fixed", test)
            print(f"{name}\n    buggy: {buggy}\n    fixed: {fixed}", flush=True)
            if "no verdict" in (buggy, fixed):
                problems.append(f"{name} did not run")
            if test is bug["test"][0] and "missed" not in bug and not buggy.startswith("FAILED"):
                problems.append(f"{name} is no longer found")
            is_too_long = re.match("unclear: .* run reached its end", fixed)
            if "other_bug" not in bug and not fixed.startswith("ok") and not is_too_long:
                problems.append(f"{name} does not pass on the fixed release")
        if args.plain:
            print(f"    cargo test fails in {count_plain_failures(bug)} of {args.plain} runs", flush=True)
    sys.exit("\n".join(problems) or None)


main()
