use exercises::{Judge, calm};

use super::thumbnails::make_thumbnails;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    judge.preemptions = 1;
    judge.check("There are four photos.", || convert(4));
    judge.preemptions = 0;
    judge.check("There are 200 photos.", || calm(|| convert(200)));
}

fn convert(count: usize) {
    let photos: Vec<_> = (1..=count).map(|number| format!("{number}.jpg")).collect();
    let expected: Vec<_> = photos.iter().map(|photo| format!("small {photo}")).collect();
    let thumbnails = make_thumbnails(photos);
    assert!(thumbnails.len() == count, "it returns {} thumbnails", thumbnails.len());
    assert!(thumbnails == expected, "the thumbnails are not those of the photos, in order");
}
