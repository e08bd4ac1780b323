//! Judges the exercise `mailer`: every accepted mail must be sent, and the shutdown must end
//! although senders are left and keep sending.
//!
//! The runner compiles this file with the reader's `mailer.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, block_on, note, role, take_time, together};
use tokio::sync::{Notify, mpsc};
use tokio::task::yield_now;

use super::mailer::run;

/// A mailer that has sent this number of mails is taken to go on forever.
const TOO_MANY: usize = 10;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("The shop queues two mails, and is stopped at any moment.", || restart(false));
    judge.check("The shop is stopped, and its handlers keep queueing mails.", || restart(true));
    judge.check("The shop queues a mail, and is stopped only after that is sent.", || {
        let (sender, queue) = mpsc::channel(1);
        sender.try_send(1).unwrap();
        let sent = Notify::new();
        block_on(run(queue, sent.notified(), async |_| sent.notify_one()));
    });
}

/// If the shop `is_busy`, it queues another mail whenever one is sent after the stop.
fn restart(is_busy: bool) {
    let (sender, queue) = mpsc::channel(TOO_MANY);
    let signal = Notify::new();
    let [accepted, sent, stops] = [(); 3].map(|()| Tally::default());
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
        yield_now().await;
        note!("has sent mail {mail}");
        assert!(sent.increment() < TOO_MANY, "the queue keeps accepting mails after the stop");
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
}
