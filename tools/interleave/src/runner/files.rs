//! Gives each run an empty temporary folder, and skips a test before it changes a file elsewhere.
//!
//! The files are real, and their operations are not switch points. As in `interpose`, the test binary
//! defines the C library's functions itself. All that their unsafe code relies on is that the caller
//! passes valid strings.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn, reason = "defines functions of the C library")]

use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicPtr, Ordering::Relaxed};
use std::{env, fs, io, mem, process, ptr};

use libc::{AT_FDCWD, mode_t};

use super::crash::skip;
use super::interpose::{Pointer, guard, is_in_test, original};

type Name = *const c_char;

static FOLDER: OnceLock<PathBuf> = OnceLock::new();

static HAS_WRITTEN: AtomicBool = AtomicBool::new(false);

/// Creates the folder, and makes it the one that `env::temp_dir` returns. It is inside a folder
/// that the command removes after the test, however that ends.
pub(super) fn prepare() -> io::Result<()> {
    let folder = env::temp_dir().canonicalize()?.join(format!("run-{}", process::id()));
    fs::create_dir(&folder)?;
    // SAFETY: the process runs a single test. Its other threads only wait for this one.
    unsafe { env::set_var("TMPDIR", &folder) };
    FOLDER.get_or_init(|| folder);
    Ok(())
}

/// Removes what an earlier run has left in the folder.
pub(super) fn clear() -> io::Result<()> {
    let folder = FOLDER.get().expect("`prepare` was called");
    if fs::read_dir(folder).is_ok_and(|mut entries| entries.next().is_none()) {
        return Ok(());
    }
    _ = fs::remove_dir_all(folder); // If anything remains, the next line fails.
    fs::create_dir(folder)
}

/// Returns whether a run in this process has written to the folder.
pub(super) fn has_written() -> bool {
    HAS_WRITTEN.load(Relaxed)
}

guard! {
    // These four are variadic, which on Linux passes integers exactly as fixed arguments.
    fn open(name: Name, flags: c_int, mode: mode_t) => check_open(&path(name), flags);
    fn open64(name: Name, flags: c_int, mode: mode_t) => check_open(&path(name), flags);
    fn openat(at: c_int, name: Name, flags: c_int, mode: mode_t) =>
        check_open(&path_at(at, name), flags);
    fn openat64(at: c_int, name: Name, flags: c_int, mode: mode_t) =>
        check_open(&path_at(at, name), flags);

    fn mkdir(name: Name, mode: mode_t) => check_new(&path(name));
    fn mkdirat(at: c_int, name: Name, mode: mode_t) => check_new(&path_at(at, name));
    fn rmdir(name: Name) => check(&[path(name)]);
    fn unlink(name: Name) => check(&[path(name)]);
    fn unlinkat(at: c_int, name: Name, flags: c_int) => check(&[path_at(at, name)]);
    fn chmod(name: Name, mode: mode_t) => check(&[path(name)]);
    fn rename(from: Name, to: Name) => check(&[path(from), path(to)]);
    fn renameat(from_at: c_int, from: Name, to_at: c_int, to: Name) =>
        check(&[path_at(from_at, from), path_at(to_at, to)]);

    // A link must not lead out of the folder, or writing through it would pass the check.
    fn linkat(from_at: c_int, from: Name, to_at: c_int, to: Name, flags: c_int) =>
        check(&[path_at(from_at, from), path_at(to_at, to)]);
    fn symlink(target: Name, link: Name) =>
        check(&[path(link), path(link).with_file_name("").join(path(target))]);
}

/// Returns the path of a name. A relative one starts with `.`, so that it has a parent.
unsafe fn path(name: Name) -> PathBuf {
    Path::new(".").join(OsStr::from_bytes(CStr::from_ptr(name).to_bytes()))
}

/// Returns the path of a name that is relative to the folder with the descriptor `at`.
unsafe fn path_at(at: c_int, name: Name) -> PathBuf {
    if at == AT_FDCWD {
        path(name)
    } else {
        Path::new(&format!("/proc/self/fd/{at}")).join(path(name))
    }
}

fn check_open(path: &Path, flags: c_int) {
    if flags & (libc::O_ACCMODE | libc::O_CREAT | libc::O_TRUNC) != libc::O_RDONLY {
        check(&[path]);
    }
}

/// Creating a folder that exists changes nothing, and `create_dir_all` tries it.
fn check_new(path: &Path) {
    if !path.exists() {
        check(&[path]);
    }
}

/// Skips the test unless all of these paths are in the folder.
fn check(paths: &[impl AsRef<Path>]) {
    let folder = FOLDER.get().expect("`prepare` was called");
    for path in paths.iter().map(AsRef::as_ref) {
        // The last part need not exist, and is not followed if it is a link.
        let resolved = match (path.parent(), path.file_name()) {
            (Some(parent), Some(name)) => parent.canonicalize().map(|parent| parent.join(name)),
            _ => path.canonicalize(),
        };
        // A path that cannot be resolved makes the call fail.
        if let Ok(path) = resolved
            && !path.starts_with(folder)
        {
            skip(&format!("it writes to {}, outside of its temporary folder", path.display()));
        }
    }
    HAS_WRITTEN.store(true, Relaxed);
}
