//! Players who do not think. The later levels must be too hard for them.

use crate::recorder::Level;

/// Returns whether taking turns of a fixed length wins, whichever thread starts.
pub fn taking_turns_wins(level: &Level) -> bool {
    // With the last pair, a thread runs until it blocks or finishes.
    let turns = [[1, 1], [1, 2], [2, 1], [2, 2], [usize::MAX; 2]];
    turns.into_iter().any(|turn| take_turns(level, 0, turn) || take_turns(level, 1, turn))
}

/// Plays to the end with `turn[thread]` steps in each turn, and returns whether that wins.
fn take_turns(level: &Level, mut thread: usize, turn: [usize; 2]) -> bool {
    let mut state = level.states.last().unwrap();
    while state.next != [None, None] {
        for _ in 0..turn[thread] {
            let Some(next) = state.next[thread] else { break };
            state = &level.states[next];
        }
        thread = 1 - thread;
    }
    state.failure.is_some()
}

/// Returns the exact probability of winning by tossing a coin whenever both threads can run.
pub fn chance_of_random_win(level: &Level) -> f64 {
    // A state comes after its successors, so their chances are already known.
    let mut chances: Vec<f64> = Vec::new();
    for state in &level.states {
        chances.push(match state.next {
            [Some(first), Some(second)] => chances[first].midpoint(chances[second]),
            [Some(only), None] | [None, Some(only)] => chances[only],
            [None, None] => f64::from(state.failure.is_some()),
        });
    }
    *chances.last().unwrap()
}
