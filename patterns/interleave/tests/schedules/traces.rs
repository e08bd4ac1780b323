//! What a trace shows.

use std::env;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, RwLock};
use std::thread;

use interleave::trace::{Event, Wait};
use interleave::{block_on, fails, until_others_wait};
use shuttle_tokio::{sync, task};

/// A helper that only locks says nothing about the bug, so the trace shows its caller.
#[test]
fn a_locking_helper_is_shown_as_its_caller() {
    struct Stock(Mutex<usize>);
    impl Stock {
        fn lock(&self) -> MutexGuard<'_, usize> {
            self.0.lock().unwrap()
        }

        fn take(&self) {
            let left = *self.lock();
            if left > 0 {
                let mut stock = self.lock();
                *stock = stock.checked_sub(1).expect("sold what is not there");
            }
        }
    }
    let schedule = fails(|| {
        let stock = Arc::new(Stock(Mutex::new(1)));
        let theirs = Arc::clone(&stock);
        let other = thread::spawn(move || theirs.take());
        stock.take();
        other.join().unwrap();
    });
    schedule.matches("tests/schedules/a_helper.txt");
}

#[test]
fn a_task_is_shown_at_its_await() {
    async fn add(total: &sync::Mutex<u32>) {
        let seen = *total.lock().await;
        *total.lock().await = seen + 1;
    }
    let schedule = fails(|| {
        block_on(async {
            let total = Arc::new(sync::Mutex::new(0));
            let theirs = Arc::clone(&total);
            let other = task::spawn(async move { add(&theirs).await });
            add(&total).await;
            other.await.unwrap();
            assert_eq!(*total.lock().await, 2);
        });
    });
    schedule.matches("tests/schedules/a_task.txt");
}

#[test]
fn a_one_line_closure_is_shown_as_its_body() {
    let schedule = fails(|| {
        let (jobs, queue) = sync_channel(1);
        let (reply, results) = sync_channel::<u32>(1);
        thread::spawn(move || queue.iter().for_each(|job| reply.send(job).unwrap()));
        jobs.send(1).unwrap();
        assert_eq!(results.iter().count(), 1);
    });
    let trace = schedule.to_string();
    let lines = [
        "T1   reply.send(job).unwrap()",
        "T1   queue.iter().for_each(|job| reply.send(job).unwrap())  // waits forever for a message\n",
        "main assert_eq!(results.iter().count(), 1);  // waits forever for a message\n",
    ];
    assert!(lines.iter().all(|line| trace.contains(line)), "{trace}");
}

#[test]
fn a_long_trace_is_shortened() {
    let schedule = fails(|| {
        let count = Arc::new(AtomicUsize::new(0));
        let theirs = Arc::clone(&count);
        let other = thread::spawn(move || {
            for _ in 0..50 {
                let seen = theirs.load(SeqCst);
                theirs.store(seen + 1, SeqCst);
            }
        });
        for _ in 0..50 {
            count.fetch_add(1, SeqCst);
        }
        other.join().unwrap();
        assert_eq!(count.load(SeqCst), 100);
    });
    assert!(schedule.to_string().lines().count() < 45, "{schedule}");
    schedule.matches("tests/schedules/a_long_run.txt");
}

/// An empty crate, a faulty file as it stands, and the test from the page.
#[test]
fn a_new_user_reads_the_faulty_lines() {
    let page = include_str!("../../README.md");
    let test = page.split("```rust\n").nth(2).and_then(|rest| rest.split("```").next()).unwrap();
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("new-user");
    let faulty = "examples/find_the_schedule/tickets.rs";
    fs::create_dir_all(folder.join(faulty).parent().unwrap()).unwrap();
    fs::copy(faulty, folder.join(faulty)).unwrap();
    fs::write(folder.join("test.rs"), test.replace("# fn main() {}", "")).unwrap();

    // What cargo would do, without building everything anew.
    let built = env::current_exe().unwrap().parent().unwrap().to_owned();
    let libraries = fs::read_dir(&built).unwrap().map(|file| file.unwrap().path());
    let library = libraries
        .filter(|path| {
            let name = path.file_name().unwrap().to_string_lossy();
            name.starts_with("libinterleave-") && name.ends_with(".rlib")
        })
        .max_by_key(|path| path.metadata().unwrap().modified().unwrap())
        .unwrap();
    let compiled = Command::new("rustc")
        .args(["--edition=2024", "--test", "-g", "-Adead_code", "test.rs", "-L"])
        .arg(&built)
        .arg(format!("--extern=interleave={}", library.display()))
        .current_dir(&folder)
        .output()
        .unwrap();
    assert!(compiled.status.success(), "{}", String::from_utf8_lossy(&compiled.stderr));

    let run = Command::new(folder.join("test")).current_dir(&folder).output().unwrap();
    let said = String::from_utf8(run.stdout).unwrap();
    let story = page.rsplit("```text\n").next().and_then(|rest| rest.split("```").next()).unwrap();
    assert!(said.contains("tickets.rs:21"), "{said}");
    assert!(said.contains(story.trim()), "the page shows another story than this:\n{said}");
}

#[test]
fn a_condvar_blocks_and_wakes_in_two_steps_of_a_named_thread() {
    let schedule = fails(|| {
        let shelf = Arc::new((Mutex::new(0), Condvar::new()));
        let shared = Arc::clone(&shelf);
        let customer = thread::Builder::new().name("customer".to_owned()).spawn(move || {
            let loaves = shared.0.lock().unwrap();
            let loaves = shared.1.wait(loaves).unwrap();
            assert!(*loaves > 0, "the shelf is empty");
        });
        until_others_wait();
        shelf.1.notify_one();
        customer.unwrap().join().unwrap();
    });
    schedule.matches("tests/schedules/a_condvar.txt");
}

#[test]
fn a_condvar_wakes_a_thread_once_even_if_the_mutex_is_still_locked() {
    let schedule = fails(|| {
        let shelf = Arc::new((Mutex::new(0), Condvar::new()));
        let shared = Arc::clone(&shelf);
        let customer = thread::spawn(move || {
            let loaves = shared.0.lock().unwrap();
            let loaves = shared.1.wait(loaves).unwrap();
            assert!(*loaves > 0, "the shelf is empty");
        });
        until_others_wait();
        let loaves = shelf.0.lock().unwrap();
        shelf.1.notify_one();
        until_others_wait();
        drop(loaves);
        customer.join().unwrap();
    });
    let trace = schedule.trace();
    assert!(trace.contains("// waits for the lock"), "{trace}");
    assert_eq!(trace.matches("// wakes up").count(), 1, "{trace}");
}

#[test]
fn threads_with_the_same_name_are_numbered() {
    let schedule = fails(|| {
        for _ in 0..2 {
            let worker = thread::Builder::new().name("pool worker".to_owned()).spawn(|| ());
            worker.unwrap().join().unwrap();
        }
        panic!("on purpose");
    });
    assert_eq!(schedule.threads(), ["main", "pool-worker#1", "pool-worker#2"]);
}

#[test]
fn a_line_that_is_preempted_in_the_middle_is_marked() {
    let schedule = fails(|| {
        let count = Arc::new(AtomicUsize::new(0));
        let shared = Arc::clone(&count);
        let other = thread::spawn(move || shared.fetch_add(1, SeqCst));
        count.store(count.load(SeqCst) + 1, SeqCst);
        other.join().unwrap();
        assert_eq!(count.load(SeqCst), 2);
    });
    schedule.matches("tests/schedules/half_a_line.txt");
}

#[test]
fn threads_that_wait_for_an_rwlock_are_shown() {
    let schedule = fails(|| {
        let lock = Arc::new(RwLock::new(0));
        let shared = Arc::clone(&lock);
        let writer = thread::spawn(move || *shared.write().unwrap() += 1);
        let first = lock.read().unwrap();
        let second = lock.read().unwrap();
        drop((first, second));
        writer.join().unwrap();
    });
    schedule.matches("tests/schedules/a_nested_read.txt");
}

#[test]
fn locking_a_mutex_twice_is_said_in_words() {
    let schedule = fails(|| {
        let mutex = Mutex::new(0);
        let _first = mutex.lock().unwrap();
        let _second = mutex.lock().unwrap();
    });
    assert_eq!(schedule.message(), "deadlock: main locks a mutex that it already holds");
    let last = schedule.steps().pop().unwrap();
    assert_eq!(last.event, Event::WaitsForever(Wait::OwnLock));
    assert_eq!(last.location.unwrap().code, "let _second = mutex.lock().unwrap();");
}

#[test]
fn an_async_deadlock_names_the_holder_of_the_lock() {
    let schedule = fails(|| {
        block_on(async {
            let diary = Arc::new(sync::Mutex::new(0));
            let shared = Arc::clone(&diary);
            let nurse = task::spawn(async move { *shared.lock().await += 1 });
            let mut entry = diary.lock().await;
            nurse.await.unwrap();
            *entry += 1;
        });
    });
    schedule.matches("tests/schedules/an_async_lock.txt");
}
