//! The page and its event stream. Its looks are tested in `browser.rs`.

use crate::harness::Program;
use crate::servers::Site;

#[test]
fn the_empty_page_says_how_to_add_a_site() {
    let page = Program::start("").get("/");
    assert!(page.contains("[[site]]") && page.contains("restart sitewatch"), "{page}");
}

#[test]
fn a_site_is_not_shown_as_up_while_its_failure_is_being_confirmed() {
    let site = "[[site]]\nname = 'Shop'\nurl = 'tcp://127.0.0.1:1'\nfailures = 1000";
    let page = Program::start(site).wait_for("/", "the connection was refused");
    assert!(page.contains("Checking again") && !page.contains("All sites are up"), "{page}");
}

#[test]
fn outages_with_one_cause_are_listed_together_and_any_site_can_be_found() {
    let site = Site::start();
    let mut config = String::new();
    for number in 0..30 {
        let url = if number < 12 { "tcp://127.0.0.1:1" } else { &site.url };
        config += &format!("[[site]]\nname = 'Site {number}'\nurl = '{url}'\nfailures = 1\n");
    }
    let program = Program::start(&config);
    let page = program.wait_for("/", "12 of 30 sites are down");
    assert_eq!(page.matches("the connection was refused").count(), 1, "{page}");
    // This finds Site 2, and Site 20 to Site 29.
    assert_eq!(program.get("/?find=SITE+2").matches("<details").count(), 11);
    assert!(program.get("/?site=29").contains("<h2>Site 29</h2>"));
}

#[test]
fn nothing_is_sent_about_a_site_that_has_not_changed() {
    let site = Site::start();
    let program = Program::start(&site.config("Shop"));
    program.wait_for("/", "100 % uptime");
    // The first event holds the whole state, and the later ones only what has changed.
    let mut events = program.events().filter(|line| line.starts_with("data:")).skip(1);
    let with_card = events.by_ref().take(9).filter(|event| event.contains("<details")).count();
    // A new hour or day may begin meanwhile.
    assert!(with_card <= 1, "{with_card} of 9 events");
    site.set_status(503);
    assert!(events.any(|event| event.contains("HTTP 503")), "a failure was not sent");
}

#[test]
fn seven_hundred_viewers_keep_no_visitor_off_the_page() {
    let site = Site::start();
    let mut program = Program::prepare(&site.config("Shop"));
    program.restart_after("ulimit -n 1024;");
    let follow = || {
        let mut events = program.events();
        events.find(|line| line.starts_with("data:")).unwrap();
        events
    };
    let mut viewers: Vec<_> = (0..700).map(|_| follow()).collect();
    site.set_status(503);
    assert!(viewers[0].any(|event| event.contains("Shop is down")));
    program.wait_for_state(0, "down");

    // A viewer beyond the limit gets the current state, and is told to poll.
    let response = program.get("/events");
    assert!(response.contains("Shop is down") && response.contains("event: full"), "{response}");
    drop(viewers);
    program.wait_for("/metrics", "sitewatch_viewers 0");
    program.stop("TERM");
}
