//! Judges the exercise `mailer`: every accepted mail must be sent once, and the shutdown must end
//! although senders are left and keep sending.
//!
//! The runner compiles this file with the reader's `mailer.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{
    HAS_SELECTED_FAIRLY, Judge, Tally, block_on, note, role, take_time, together, until_tasks_wait,
};
use tokio::sync::{Notify, mpsc};
use tokio::task::yield_now;
use tokio::time::{Duration, sleep};

use super::mailer::run;
use crate::require_send;

const CAPACITY: usize = 10;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("The shop queues two mails, and is stopped at any moment.", || restart(false));
    judge.check("The shop is stopped, and its handlers keep queueing mails.", || restart(true));
    judge.check("The shop queues a mail, and is stopped only after that is sent.", || {
        let (sender, queue) = mpsc::channel(1);
        sender.try_send(1).unwrap();
        let sent = Notify::new();
        block_on(run(queue, sent.notified(), async |_| sent.notify_one()));
    });
    judge.check("A handler reserves capacity before the stop, and uses it afterwards.", reserve);
    for (senders, are_kept) in [("are dropped", false), ("stay idle", true)] {
        judge.check(&format!("All senders {senders}, and the stop comes later."), move || {
            let (sender, queue) = mpsc::channel(1);
            let _sender = are_kept.then_some(sender);
            let stop = Notify::new();
            let signal = || {
                until_tasks_wait();
                stop.notify_one();
            };
            let mailer = || block_on(require_send(run(queue, stop.notified(), async |_| {})));
            together([role("mailer", mailer), role("signal", signal)]);
        });
    }
    for last in 1..=3 {
        judge.check(&format!("The shop is stopped during mail {last} of a backlog."), move || {
            let (sender, queue) = mpsc::channel(CAPACITY);
            (1..=CAPACITY).for_each(|mail| sender.try_send(mail).unwrap());
            let stop = Notify::new();
            let send = async |mail| {
                if mail == last {
                    stop.notify_one();
                }
                yield_now().await;
                let is_late = mail > last && !sender.is_closed() && !HAS_SELECTED_FAIRLY.get();
                assert!(!is_late, "the mails keep `run` from noticing the stop");
            };
            block_on(run(queue, stop.notified(), send));
        });
    }
}

/// Stops the mailer while one mail is in the queue, and a handler holds a permit for another.
fn reserve() {
    let (sender, queue) = mpsc::channel(2);
    sender.try_send(1).unwrap();
    let permit = sender.try_reserve().unwrap();
    let sent = Tally::default();
    let handler = || {
        until_tasks_wait();
        note!("uses its permit for mail 2");
        permit.send(2);
    };
    let send = async |mail| {
        assert!(sender.is_closed() || mail == 1, "the queue stays open after the stop");
        sleep(Duration::from_hours(1)).await;
        note!("has sent mail {mail}");
        sent.increment();
    };
    let mailer = || {
        block_on(run(queue, async { note!("`stop` completes") }, send));
        note!("`run` returns");
    };

    together([role("mailer", mailer), role("handler", handler)]);

    assert!(sent.get() == 2, "`run` returns without waiting for a slow or reserved mail");
}

/// If the shop `is_busy`, it queues another mail whenever one is sent after the stop.
fn restart(is_busy: bool) {
    let (sender, queue) = mpsc::channel(CAPACITY);
    let signal = Notify::new();
    let [accepted, started, sent, stops, sent_while_open] = [(); 5].map(|()| Tally::default());
    let enqueue = || {
        take_time();
        let mail = accepted.get() + 1;
        if sender.try_send(mail).is_ok() {
            accepted.increment();
            note!("the queue accepts mail {mail}");
        } else {
            assert!(stops.get() > 0, "the queue refuses a mail before the stop");
        }
    };
    let stop = async {
        signal.notified().await;
        take_time();
        note!("`stop` completes");
        stops.increment();
    };
    let send = async |mail| {
        note!("starts to send mail {mail}");
        started.increment();
        yield_now().await;
        note!("has sent mail {mail}");
        sent.increment();
        if stops.get() > 0 && !sender.is_closed() {
            let is_first = sent_while_open.increment() == 1;
            assert!(is_first, "the queue keeps accepting mails after the stop");
        }
        if is_busy && stops.get() > 0 {
            enqueue();
        }
    };

    together([
        role("shop", || (0..2).for_each(|_| enqueue())),
        role("mailer", || block_on(run(queue, stop, send))),
        role("signal", || signal.notify_one()),
    ]);

    assert!(
        sent.get() == accepted.get(),
        "{} of {} accepted mails are sent",
        sent.get(),
        accepted.get()
    );
    assert!(
        started.get() == sent.get(),
        "a mail is interrupted and sent again, so it may arrive twice"
    );
}
