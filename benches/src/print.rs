//! Prints the tables and the verdicts that follow criterion's own output.

use std::slice;

use bench_results::verdict::{self, MARGIN};
use bench_results::{CORE_PATTERNS, Table, format_time};

use crate::cores;

const ADVICE: &str =
    "Between a win and a tie, the winner is the safe choice. Where neither wins, keep the default.";

/// Prints the tables of one target, and its verdict.
pub(crate) fn results(tables: &[Table]) {
    for table in tables {
        print_table(table);
    }
    let target = &tables[0].target;
    let clauses = clauses(tables, target);
    if !clauses.is_empty() {
        println!("Verdict on {target} (a difference of less than {MARGIN}x is a tie):");
        println!("  {}.\n{ADVICE}\n", clauses.join(";\n  "));
    }
}

/// Prints the verdicts on all core patterns, if the tables have one for each.
pub(crate) fn summary(tables: &[Table]) {
    let verdicts = CORE_PATTERNS.map(|pattern| clauses(tables, pattern));
    if verdicts.iter().any(Vec::is_empty) {
        return;
    }
    println!("Channel or lock? All verdicts of this run:\n");
    let separator = format!(";\n{:18}", "");
    for (pattern, clauses) in CORE_PATTERNS.iter().zip(verdicts) {
        println!("{pattern:18}{}.", clauses.join(&separator));
    }
    println!();
}

fn clauses(tables: &[Table], target: &str) -> Vec<String> {
    let of_target = tables.iter().filter(|table| table.target == target);
    of_target.filter_map(|table| verdict::clauses(slice::from_ref(table))).flatten().collect()
}

fn print_table(table: &Table) {
    let Table { target, group, about, measure, unit, rows } = table;
    let contenders = table.contenders();
    let width = |contender: &str| contender.len().max("1.00 us".len()) + 3;

    println!("{target}/{group}: {measure} (cores: {})\n{about}", cores());
    print!("{unit:>15}");
    for contender in &contenders {
        print!("{contender:>0$}", width(contender));
    }
    println!();

    for (index, row) in rows.iter().enumerate().filter(|(_, row)| !row.times.is_empty()) {
        print!("{:>15}", row.value.map(|value| value.to_string()).unwrap_or_default());
        for &contender in &contenders {
            let time = row.times.get(contender).map_or("-".into(), |time| format_time(time.mean));
            print!("{time:>0$}", width(contender));
        }
        if let Some(point) = verdict::point(slice::from_ref(table), index) {
            print!("   {point}");
        }
        println!();
    }
    println!();
}
